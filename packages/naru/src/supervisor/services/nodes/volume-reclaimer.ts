import { globSync } from 'node:fs';
import { basename, join } from 'node:path';
import { isLocalVolume, localVolumeDirectories, persistentVolumes, type PersistentVolume } from '@naru/api';
import { followKubeconfig, RestClient, SharedInformer } from '@naru/client';
import { createLogger, messageOf, systemEnvironment } from '@naru/component';
import { removeTree } from '@naru/node';
import { shortList } from '../../../base/terminal.ts';
import type { ControlPlane } from '../../../machine/machine.ts';
import { files } from '../../../spec/data-dir-layout.ts';
import { flagValue } from '../../../spec/process-spec.ts';
import { diskVolumesOf, volumesIn } from '../../../state/volume-directories.ts';

/** The directories of provisioned volumes that no kubelet may have any more. */
function findStranded({ options, processes }: ControlPlane): readonly string[] {
  const { dataDir } = options;
  const roots = processes.flatMap(({ args }) => flagValue(args, 'root-dir') ?? []);
  const removed = globSync('node-+([0-9])', { cwd: dataDir })
    .map((name) => join(dataDir, name))
    .filter((path) => !roots.includes(path));
  // All nodes of this host share the directory on a second disk.
  const shared = (removed.length > 0 && diskVolumesOf(options)) || [];
  return [removed.map((root) => join(root, localVolumeDirectories.inRootDir)), shared]
    .flat()
    .flatMap((dir) => volumesIn(dir).map((name) => join(dir, name)));
}

/**
 * Applies the reclaim policy Delete on removed nodes, in place of their kubelets. It acts only on a deletion that it has seen: a
 * directory without a PersistentVolume may also have been retained, or be newer than a restored backup.
 */
export class VolumeReclaimer implements AsyncDisposable {
  readonly #controlPlane: ControlPlane;
  readonly #print: (line: string) => void;
  readonly #resources = new AsyncDisposableStack();
  #started: Promise<void> | undefined;
  #deletions = Promise.resolve();

  constructor(controlPlane: ControlPlane, print: (line: string) => void) {
    this.#controlPlane = controlPlane;
    this.#print = print;
  }

  /** Resolves once the volumes are watched, or the signal has aborted. Further calls only wait. */
  async start(signal: AbortSignal): Promise<void> {
    this.#started ??= this.#watch(signal).catch((error: unknown) => {
      if (!signal.aborted) this.#print(`warning: cannot watch the volumes of removed nodes: ${messageOf(error)}`);
    });
    await this.#started;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#started;
    await this.#resources.disposeAsync();
    await this.#deletions;
  }

  async #watch(signal: AbortSignal): Promise<void> {
    const { options, server } = this.#controlPlane;
    const stranded = findStranded(this.#controlPlane);
    if (stranded.length === 0) return;
    const environment = systemEnvironment(createLogger({ name: 'naru', level: 'error' }), signal);
    const identity = await followKubeconfig(join(options.dataDir, files.adminKubeconfig), environment);
    const client = this.#resources.use(new RestClient({ ...identity, server }));
    const volumes = this.#resources.use(new SharedInformer(persistentVolumes, {}, { ...environment, client }));
    volumes.addHandlers({ deleted: (volume) => this.#reclaim(volume, stranded) });
    volumes.start(signal);
    await volumes.synced();
    const used = new Set(volumes.list().map(({ spec }) => basename(spec?.local?.path ?? '')));
    const unused = stranded.filter((path) => !used.has(basename(path)));
    if (unused.length > 0)
      this.#print(
        `removed nodes have data without a PersistentVolume; delete it if you do not need it: ${shortList(unused)}`,
      );
  }

  #reclaim(volume: PersistentVolume, stranded: readonly string[]): void {
    const { metadata, spec, status } = volume;
    // A bound volume is deleted only by force, and its claim still needs the data.
    if (!isLocalVolume(volume) || spec?.persistentVolumeReclaimPolicy !== 'Delete' || status?.phase === 'Bound') return;
    for (const path of stranded.filter((each) => basename(each) === metadata.name))
      this.#deletions = this.#deletions
        .then(async () => await removeTree(path))
        .catch((error: unknown) => this.#print(`warning: failed to delete the volume ${path}: ${messageOf(error)}`));
  }
}
