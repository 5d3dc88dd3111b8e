import { mkdirSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { allContainers, type PersistentVolume, type Pod, type Stored } from '@naru/api';
import { isMountPoint, unmountTree } from '@naru/node';
import type { LocalVolumes } from './local-volumes.ts';
import { setUpHostPath } from './host-path.ts';
import { runMount } from './mount-command.ts';
import { directoriesIn, removeMountPoint } from './volume-directories.ts';
import { applyFsGroup, fsGroupOf } from './volume-ownership.ts';
import { runStep, VolumeError, type ActualState, type Mounter, type MountRequest } from './volume-plugin.ts';

const PLUGIN_DIRECTORY = join('volumes', 'kubernetes.io~local-volume');

const uniqueNameOf = (volumeName: string): string => `kubernetes.io/local-volume/${volumeName}`;

const hasBidirectionalMount = (pod: Stored<Pod>): boolean =>
  allContainers(pod.spec).some(({ volumeMounts = [] }) =>
    volumeMounts.some((each) => each.mountPropagation === 'Bidirectional'),
  );

interface LocalPluginOptions {
  readonly podsDir: string;
  readonly actual: ActualState;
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
  readonly #directories = new Set<string>();

  constructor(options: LocalPluginOptions) {
    this.#options = options;
    for (const pod of directoriesIn(options.podsDir))
      for (const directory of directoriesIn(join(pod, PLUGIN_DIRECTORY))) this.#record(basename(pod), directory);
  }

  mounter(volume: Stored<PersistentVolume>, { readOnly }: { readonly readOnly: boolean }): Mounter {
    const { name } = volume.metadata;
    return {
      uniqueName: uniqueNameOf(name),
      isAttachable: false,
      isRefreshed: false,
      mount: async (request) =>
        await runStep('MountVolume.SetUp', name, async () => await this.#mount(volume, { ...request, readOnly })),
    };
  }

  async #mount(
    volume: Stored<PersistentVolume>,
    request: MountRequest & { readonly readOnly: boolean },
  ): Promise<string> {
    const { name } = volume.metadata;
    const { hostPath, volumeMode, mountOptions = [] } = volume.spec ?? {};
    const { uid } = request.pod.metadata;
    const source = hostPath === undefined ? this.#sourceOf(volume) : setUpHostPath(hostPath);
    const directory = join(this.#options.podsDir, uid, PLUGIN_DIRECTORY, name);
    this.#record(uid, directory);
    mkdirSync(directory, { recursive: true, mode: 0o750 });
    if (!this.#options.isolates || hostPath !== undefined || volumeMode === 'Block') {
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
    if (!request.isRunning && !options.includes('ro')) await this.#applyFsGroup(name, source, request);
    // Receive mount events from the host, but do not propagate back unless a container has a Bidirectional mount.
    const propagation = hasBidirectionalMount(request.pod) ? [] : ['--make-slave', '--make-shared'];
    await runMount(...propagation, '-o', ['bind', ...options].join(','), '--', source, directory);
    return directory;
  }

  #sourceOf(volume: Stored<PersistentVolume>): string {
    const { name } = volume.metadata;
    const path = this.#options.localVolumes.pathOf(volume);
    const stat = statSync(path, { throwIfNoEntry: false });
    if (stat === undefined)
      throw new VolumeError('MountVolume.NewMounter initialization', name, `path "${path}" does not exist`);
    if (volume.spec?.volumeMode === 'Block') {
      if (stat.isBlockDevice()) return path;
      throw new VolumeError('MapVolume.MapPodDevice', name, `path "${path}" is not a block device`);
    }
    if (stat.isDirectory()) return path;
    const problem = stat.isBlockDevice()
      ? `path "${path}" is a block device: format and mount it, or use volumeMode Block`
      : 'only directory and block device are supported';
    throw new VolumeError('MountVolume.NewMounter initialization', name, problem);
  }

  /** Applies fsGroup only if no other pod has the volume mounted, so that files in use keep their group and modes. */
  async #applyFsGroup(name: string, source: string, request: MountRequest): Promise<void> {
    const fsGroup = fsGroupOf(request.pod);
    if (fsGroup === undefined) return;
    const { dev, ino, gid } = statSync(source, { bigint: true });
    const isMounted = [...this.#directories].some((directory) => {
      const stat = statSync(directory, { bigint: true, throwIfNoEntry: false });
      return stat?.dev === dev && stat.ino === ino;
    });
    if (!isMounted) await applyFsGroup(source, request);
    else if (Number(gid) !== fsGroup)
      request.warn(
        'AlreadyMountedVolume',
        `The requested fsGroup is ${fsGroup}, but the volume ${name} has GID ${gid}. The volume may not be shareable.`,
      );
  }

  #record(podUid: string, directory: string): void {
    this.#directories.add(directory);
    this.#options.actual.mounts.set(directory, {
      podUid,
      directory,
      uniqueName: uniqueNameOf(basename(directory)),
      unmount: async () =>
        await runStep('UnmountVolume.TearDown', basename(directory), async () => {
          await unmountTree(directory);
          removeMountPoint(directory);
          this.#directories.delete(directory);
        }),
    });
  }
}
