import { isIPv6 } from 'node:net';
import type { Volume } from '@naru/api';
import { isMountPoint, ProgramError, runProgram } from '@naru/node';
import type { VolumeAccess } from './access/volume-access.ts';
import { PluginMounts, type PluginMountsOptions } from './plugin-mounts.ts';
import { runStep, VolumeError, type Mounter, type MountRequest } from './volume-plugin.ts';

const STEP = 'MountVolume.SetUp';
const NOT_INSTALLED = 'mount.nfs is not installed on the node; on Debian and Ubuntu, it is in the package nfs-common';

type NfsVolume = NonNullable<Volume['nfs']> & {
  /** The name of the PersistentVolume, or else of the volume in the pod. */
  readonly name: string;
  readonly mountOptions?: readonly string[] | undefined;
};

/** As upstream, each pod has a mount of its own. */
const uniqueNameOf = (volumeName: string, podUid: string): string => `kubernetes.io/nfs/${podUid}-${volumeName}`;

/** Mounts `nfs` volumes with the host's mount.nfs. As upstream, it does not apply fsGroup. */
export class NfsPlugin {
  readonly #access: VolumeAccess;
  readonly #mounts: PluginMounts;

  constructor(options: PluginMountsOptions) {
    this.#access = options.access;
    this.#mounts = new PluginMounts(options, { name: 'nfs', uniqueNameOf });
  }

  mounter(volume: NfsVolume, podUid: string): Mounter {
    return {
      uniqueName: uniqueNameOf(volume.name, podUid),
      isAttachable: false,
      isRefreshed: false,
      mount: async (request) => await runStep(STEP, volume.name, async () => await this.#mount(volume, request)),
      measure: this.#mounts.measure,
    };
  }

  async #mount(
    { name, server, path, readOnly, mountOptions = [] }: NfsVolume,
    { pod, signal, warn }: MountRequest,
  ): Promise<string> {
    const directory = this.#mounts.add(pod.metadata.uid, name);
    if (isMountPoint(directory)) return directory;
    const options = [...mountOptions, ...(readOnly === true ? ['ro'] : [])].join();
    const args = [
      `${isIPv6(server) ? `[${server}]` : server}:${path}`,
      directory,
      ...(options === '' ? [] : ['-o', options]),
    ];
    const onStuck = (error: Error): void => warn('FailedMount', new VolumeError(STEP, name, error).message);
    // Not through mount(8), whose helper would go on retrying after the pod has been deleted.
    await this.#access
      .callProgram({ volume: directory, onStuck }, async () => await runProgram('mount.nfs', args, { signal }))
      .catch((cause: unknown) => {
        throw cause instanceof ProgramError && cause.code === 'ENOENT' ? new Error(NOT_INSTALLED, { cause }) : cause;
      });
    // With the option `bg`, mount.nfs also succeeds while the server is down. The pod would then write to the node's disk.
    if (!isMountPoint(directory)) throw new Error('mount.nfs has exited without mounting the volume');
    return directory;
  }
}
