import { basename, join } from 'node:path';
import { VolumeStuckError } from '../errors.ts';
import { unlessSlow } from './access/call-queues.ts';
import type { VolumeAccess } from './access/volume-access.ts';
import { createMountPoint, directoriesIn, removeMountPoint } from './volume-directories.ts';
import { runStep, type ActualState, type Mounter } from './volume-plugin.ts';

export interface PluginMountsOptions {
  readonly podsDir: string;
  readonly actual: ActualState;
  readonly access: VolumeAccess;
}

interface Plugin {
  /** As upstream has it, without `kubernetes.io/`. */
  readonly name: string;
  readonly uniqueNameOf: (volumeName: string, podUid: string) => string;
}

/**
 * The directories on which a plugin mounts pods' volumes: `PODS/UID/volumes/kubernetes.io~PLUGIN/NAME`. They are the plugin's only
 * record, so those of an earlier kubelet are added to the actual state.
 */
export class PluginMounts {
  readonly directories = new Set<string>();
  readonly #options: PluginMountsOptions;
  readonly #plugin: Plugin;

  constructor(options: PluginMountsOptions, plugin: Plugin) {
    this.#options = options;
    this.#plugin = plugin;
    for (const podUid of directoriesIn(options.podsDir).map((each) => basename(each)))
      for (const directory of directoriesIn(this.#parentOf(podUid))) this.#record(podUid, directory);
  }

  /** Creates and records a mount point. @returns its path */
  add(podUid: string, volumeName: string): string {
    const directory = join(this.#parentOf(podUid), volumeName);
    this.#record(podUid, directory);
    createMountPoint(directory);
    return directory;
  }

  readonly measure: Mounter['measure'] = async (path, warn) =>
    await unlessSlow(
      async (options) =>
        await this.#options.access.call({ ...options, volume: path }, 'measureVolume', path).catch((error: unknown) => {
          // Other errors occur while the volume is being unmounted.
          if (error instanceof VolumeStuckError) warn('VolumeConditionAbnormal', error.message);
          return undefined;
        }),
    );

  #parentOf(podUid: string): string {
    return join(this.#options.podsDir, podUid, 'volumes', `kubernetes.io~${this.#plugin.name}`);
  }

  #record(podUid: string, directory: string): void {
    this.directories.add(directory);
    this.#options.actual.mounts.set(directory, {
      podUid,
      directory,
      uniqueName: this.#plugin.uniqueNameOf(basename(directory), podUid),
      unmount: async () =>
        await runStep('UnmountVolume.TearDown', basename(directory), async () => {
          await this.#options.access.unmount(directory);
          removeMountPoint(directory);
          this.directories.delete(directory);
        }),
    });
  }
}
