import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Container, Pod, Stored } from '@naru/api';
import { messageOf, type Clock, type Logger } from '@naru/component';
import { removeTree } from '@naru/node';
import { podLogDir } from '../log/log-path.ts';
import type { ObjectCache } from '../object-cache.ts';
import type { DownwardFacts } from '../plan/downward-api.ts';
import { sandboxIPs, type ContainerStatus, type PodSandbox } from '../runtime-service.ts';
import type { VolumeManager } from '../volume/volume-manager.ts';
import { readTerminationMessage } from './termination-message.ts';

const ORPHAN_RETRY_MS = 10_000;

/** A pod's files on the node: volumes, termination messages and logs. */
export interface PodStorage {
  /** Resolves with host paths by volume name, or with undefined while a mount is pending; the worker is then woken later. */
  setUpVolumes(pod: Stored<Pod>, sandbox: PodSandbox | undefined): Promise<ReadonlyMap<string, string> | undefined>;
  /** When a projected token or certificate must be renewed. Watches report all other changes to a volume's content. */
  nextCredentialRenewal(podUid: string): number | undefined;
  terminationMessage(pod: Stored<Pod>, container: Container, status: ContainerStatus): string | undefined;
  /** Releases the volumes of a pod whose containers will not run again. */
  unmount(podUid: string): Promise<void>;
  /** Like `unmount`, and also deletes the pod's directory. */
  tearDown(podUid: string): Promise<void>;
  removeLogs(pod: Stored<Pod>): Promise<void>;
  /** Deletes the files of pods that have no worker. */
  removeOrphans(hasWorker: (podUid: string) => boolean): Promise<void>;
}

interface DiskPodStorageOptions {
  readonly volumes: Pick<VolumeManager, 'setUp' | 'nextCredentialRenewal' | 'unmount' | 'tearDown'>;
  readonly objects: Pick<ObjectCache, 'release'>;
  readonly downwardFacts: (pod: Stored<Pod>, podIPs: readonly string[]) => DownwardFacts;
  /** Holds a directory per pod, named for its uid. */
  readonly podsDir: string;
  readonly podLogsDir: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/** Keeps pods' files in the kubelet's root directory. */
export class DiskPodStorage implements PodStorage {
  readonly #options: DiskPodStorageOptions;

  constructor(options: DiskPodStorageOptions) {
    this.#options = options;
  }

  async setUpVolumes(
    pod: Stored<Pod>,
    sandbox: PodSandbox | undefined,
  ): Promise<ReadonlyMap<string, string> | undefined> {
    const { volumes, downwardFacts } = this.#options;
    return await volumes.setUp(downwardFacts(pod, sandboxIPs(sandbox)), { isRunning: sandbox !== undefined });
  }

  nextCredentialRenewal(podUid: string): number | undefined {
    return this.#options.volumes.nextCredentialRenewal(podUid);
  }

  terminationMessage(pod: Stored<Pod>, container: Container, status: ContainerStatus): string | undefined {
    return readTerminationMessage(join(this.#options.podsDir, pod.metadata.uid), container, status);
  }

  async unmount(podUid: string): Promise<void> {
    await this.#options.objects.release(podUid);
    await this.#options.volumes.unmount(podUid);
  }

  async tearDown(podUid: string): Promise<void> {
    await this.#options.objects.release(podUid);
    await this.#options.volumes.tearDown(podUid);
  }

  async removeLogs(pod: Stored<Pod>): Promise<void> {
    await removeTree(podLogDir(this.#options.podLogsDir, pod));
  }

  async removeOrphans(hasWorker: (podUid: string) => boolean): Promise<void> {
    const { podsDir, podLogsDir } = this.#options;
    for (const uid of readdirSync(podsDir)) if (!hasWorker(uid)) this.#tearDownOrphan(uid);
    if (!existsSync(podLogsDir)) return;
    for (const entry of readdirSync(podLogsDir, { withFileTypes: true })) {
      // --pod-logs-dir may hold the user's files too.
      const [, uid] = /^[^_]+_[^_]+_([^_]+)$/u.exec(entry.name) ?? [];
      if (entry.isDirectory() && uid !== undefined && !hasWorker(uid)) await removeTree(join(podLogsDir, entry.name));
    }
  }

  /** Tears down an orphaned pod's volumes, retrying in the background: a CSI driver may run in a pod that has not started yet. */
  #tearDownOrphan(uid: string): void {
    const { volumes, logger, clock, signal } = this.#options;
    volumes.tearDown(uid).catch((error: unknown) => {
      if (signal.aborted) return;
      logger.warn({ pod: uid, err: messageOf(error) }, 'failed to clean up the volumes of an orphaned pod, retrying');
      clock.after(ORPHAN_RETRY_MS, () => this.#tearDownOrphan(uid));
    });
  }
}
