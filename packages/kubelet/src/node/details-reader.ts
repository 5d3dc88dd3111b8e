import { join } from 'node:path';
import { allContainers, type Pod, type Stored } from '@naru/api';
import type { Clock } from '@naru/component';
import type { Details, NodeDetails, OwnVolumeUsage, PodDetails } from '../plan/stats-summary.ts';
import type { DiskUse, ImageStore, RuntimeService, SandboxStats } from '../runtime-service.ts';
import { unlessSlow } from '../volume/access/call-queues.ts';
import type { VolumeAccess } from '../volume/access/volume-access.ts';
import { readFileSystem } from '../volume/file-system-usage.ts';
import { DiskUsageScanner, measureAroundMounts } from './disk-usage.ts';
import { readInterfaces, readSwap, readTasks } from './machine-stats.ts';

interface DetailsReaderOptions {
  readonly rootDir: string;
  readonly access: VolumeAccess;
  readonly runtime: Pick<RuntimeService, 'listPodSandboxStats'>;
  readonly imageStore: Pick<ImageStore, 'imageFolder' | 'imageUse'> | undefined;
  /** The pod's log directory, with one subdirectory per container. */
  readonly logDir: (pod: Stored<Pod>) => string;
  /** The directories of the pod's emptyDir, ConfigMap, Secret, downward API and projected volumes, by volume name. */
  readonly volumeDirs: (pod: Stored<Pod>) => ReadonlyMap<string, string>;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** Reads the network, file system and process statistics of /stats/summary. Unreadable values are omitted. */
export class DetailsReader {
  readonly #options: DetailsReaderOptions;
  readonly #scanner: DiskUsageScanner;

  constructor(options: DetailsReaderOptions) {
    this.#options = options;
    this.#scanner = new DiskUsageScanner(options);
  }

  async read(pods: readonly Stored<Pod>[]): Promise<Details> {
    const { access, runtime, volumeDirs } = this.#options;
    const volumes = new Set(pods.flatMap((pod) => [...volumeDirs(pod).values()]));
    const withMounts = new Set([...volumes].filter((dir) => access.locator.externalMountsAt(dir).length > 0));
    const dirs = [...pods.flatMap((pod) => [...this.#logDirs(pod).values()]), ...volumes.difference(withMounts)];
    const [node, used, sandboxes] = await Promise.all([
      this.#node(),
      this.#scanner.measure(dirs),
      runtime.listPodSandboxStats?.().catch(() => undefined),
    ]);
    const entries = pods.map(async (pod): Promise<readonly [string, PodDetails]> => {
      const sandbox: SandboxStats = sandboxes?.get(pod.metadata.uid) ?? { interfaces: [] };
      const logs = [...this.#logDirs(pod)].flatMap(([name, dir]) => {
        const use = used.get(dir);
        return use === undefined ? [] : [[name, use] as const];
      });
      const interfaces = pod.spec?.hostNetwork === true ? node.interfaces : sandbox.interfaces;
      return [
        pod.metadata.uid,
        { ...sandbox, interfaces, logs: new Map(logs), volumes: await this.#volumes(pod, used, withMounts) },
      ];
    });
    return { node, pods: new Map(await Promise.all(entries)) };
  }

  #logDirs(pod: Stored<Pod>): ReadonlyMap<string, string> {
    return new Map(allContainers(pod.spec).map(({ name }) => [name, join(this.#options.logDir(pod), name)]));
  }

  async #node(): Promise<NodeDetails> {
    const [fs, imageFs] = await Promise.all([
      readFileSystem(this.#options.rootDir).catch(() => undefined),
      this.#imageFs().catch(() => undefined),
    ]);
    return { fs, imageFs, interfaces: readInterfaces(), rlimit: readTasks(), swap: readSwap() };
  }

  async #imageFs(): Promise<NodeDetails['imageFs']> {
    const { imageStore } = this.#options;
    if (imageStore === undefined) return undefined;
    const { usedBytes: _bytes, inodesUsed: _inodes, ...fs } = await readFileSystem(await imageStore.imageFolder());
    return { ...fs, ...(await imageStore.imageUse?.()) };
  }

  async #volumes(
    pod: Stored<Pod>,
    used: ReadonlyMap<string, DiskUse>,
    withMounts: ReadonlySet<string>,
  ): Promise<readonly OwnVolumeUsage[]> {
    const { access, volumeDirs } = this.#options;
    const dirs = volumeDirs(pod);
    const found: OwnVolumeUsage[] = [];
    for (const { name, emptyDir, configMap } of pod.spec?.volumes ?? []) {
      const dir = dirs.get(name) ?? '';
      const amounts = await unlessSlow(async (options) => {
        const use = withMounts.has(dir) ? await measureAroundMounts(access, dir, options) : used.get(dir);
        const fs = use && (await access.call({ ...options, volume: dir }, 'measureVolume', dir));
        return fs && { ...fs, ...use };
      }).catch(() => undefined);
      const isEphemeralStorage = configMap !== undefined || (emptyDir !== undefined && emptyDir.medium !== 'Memory');
      if (amounts !== undefined) found.push({ name, amounts, isEphemeralStorage });
    }
    return found;
  }
}
