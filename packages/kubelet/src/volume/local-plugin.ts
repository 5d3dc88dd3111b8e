import { allContainers, type PersistentVolume, type Pod, type Stored } from '@naru/api';
import { isMountPoint } from '@naru/node';
import { mountOptionsOf } from './claimed-volumes.ts';
import type { LocalVolumes } from './local-volumes.ts';
import { setUpHostPath } from './host-path.ts';
import type { NodePaths } from './node-paths.ts';
import type { FileFacts } from './calls/files.ts';
import { PluginMounts, type PluginMountsOptions } from './plugin-mounts.ts';
import { applyFsGroup, fsGroupOf } from './volume-ownership.ts';
import { runStep, VolumeError, type Mounter, type MountRequest } from './volume-plugin.ts';

const uniqueNameOf = (volumeName: string): string => `kubernetes.io/local-volume/${volumeName}`;

const hasBidirectionalMount = (pod: Stored<Pod>): boolean =>
  allContainers(pod.spec).some(({ volumeMounts = [] }) =>
    volumeMounts.some((each) => each.mountPropagation === 'Bidirectional'),
  );

interface LocalPluginOptions extends PluginMountsOptions {
  readonly nodePaths?: NodePaths | undefined;
  readonly localVolumes: Pick<LocalVolumes, 'pathOf'>;
  /** Whether the runtime isolates containers, so that the kubelet bind-mounts volumes and applies fsGroup. */
  readonly isolates: boolean;
}

/**
 * Mounts PersistentVolumes of type `local` and `hostPath`. Each has a directory below the pod's, which records that the pod uses
 * it. On a container node, a `local` directory is bind-mounted there with its mountOptions. In all other cases, containers get
 * the volume's source path.
 */
export class LocalPlugin {
  readonly #options: LocalPluginOptions;
  readonly #mounts: PluginMounts;

  constructor(options: LocalPluginOptions) {
    this.#options = options;
    this.#mounts = new PluginMounts(options, { name: 'local-volume', uniqueNameOf });
  }

  mounter(volume: Stored<PersistentVolume>, { readOnly }: { readonly readOnly: boolean }): Mounter {
    const { name } = volume.metadata;
    return {
      uniqueName: uniqueNameOf(name),
      isAttachable: false,
      isRefreshed: false,
      mount: async (request) =>
        await runStep('MountVolume.SetUp', name, async () => await this.#mount(volume, { ...request, readOnly })),
      measure: this.#mounts.measure,
    };
  }

  async #mount(
    volume: Stored<PersistentVolume>,
    request: MountRequest & { readonly readOnly: boolean },
  ): Promise<string> {
    const { name } = volume.metadata;
    const { hostPath, volumeMode } = volume.spec ?? {};
    const mountOptions = mountOptionsOf(volume);
    if (hostPath !== undefined && mountOptions.length > 0)
      throw new VolumeError(
        'MountVolume.MountOptionSupport check',
        name,
        'mount options are not supported for this volume type',
      );
    const { uid } = request.pod.metadata;
    const { access, localVolumes, nodePaths } = this.#options;
    const source =
      hostPath === undefined ? localVolumes.pathOf(volume) : await setUpHostPath(access, hostPath, nodePaths);
    const local = hostPath === undefined ? await this.#inspect(volume, source) : undefined;
    const directory = this.#mounts.add(uid, name);
    if (!this.#options.isolates || local === undefined || volumeMode === 'Block') {
      if (mountOptions.length > 0)
        request.warn(
          'NotEnforced',
          `mountOptions of volume "${name}" are ignored: they apply only to local filesystem volumes on container nodes`,
        );
      return source;
    }
    if (isMountPoint(directory)) return directory;
    const options = [...mountOptions, ...(request.readOnly ? ['ro'] : [])].flatMap((each) => each.split(','));
    // fsGroup is applied before mounting, so that a mount found after a restart implies that it was applied completely.
    if (!request.isRunning && !options.includes('ro')) await this.#applyFsGroup(name, local, request);
    // Receive mount events from the host, but do not propagate back unless a container has a Bidirectional mount.
    const propagation = hasBidirectionalMount(request.pod) ? [] : ['--make-slave', '--make-shared'];
    const onStuck = (error: Error): void =>
      request.warn('FailedMount', new VolumeError('MountVolume.SetUp', name, error).message);
    const flags = [...propagation, '-o', ['bind', ...options].join(',')];
    await access.call({ volume: source, onStuck }, 'runMount', ...flags, '--', source, directory);
    return directory;
  }

  async #inspect(volume: Stored<PersistentVolume>, path: string): Promise<FileFacts> {
    const { name } = volume.metadata;
    const stat = await this.#options.access.call({ volume: path }, 'inspectFile', path);
    if (stat === undefined)
      throw new VolumeError('MountVolume.NewMounter initialization', name, `path "${path}" does not exist`);
    if (volume.spec?.volumeMode === 'Block') {
      if (stat.isBlockDevice) return stat;
      throw new VolumeError('MapVolume.MapPodDevice', name, `path "${path}" is not a block device`);
    }
    if (stat.isDirectory) return stat;
    const problem = stat.isBlockDevice
      ? `path "${path}" is a block device: format and mount it, or use volumeMode Block`
      : 'only directory and block device are supported';
    throw new VolumeError('MountVolume.NewMounter initialization', name, problem);
  }

  /** Applies fsGroup only if no other pod has the volume mounted, so that files in use keep their group and modes. */
  async #applyFsGroup(name: string, { realPath, gid }: FileFacts, request: MountRequest): Promise<void> {
    const fsGroup = fsGroupOf(request.pod);
    if (fsGroup === undefined) return;
    const { access } = this.#options;
    const { id } = access.locator.locate(realPath);
    const isMounted = [...this.#mounts.directories].some((directory) => access.locator.locate(directory).id === id);
    if (!isMounted) await applyFsGroup(access, realPath, request);
    else if (gid !== fsGroup)
      request.warn(
        'AlreadyMountedVolume',
        `The requested fsGroup is ${fsGroup}, but the volume ${name} has GID ${gid}. The volume may not be shareable.`,
      );
  }
}
