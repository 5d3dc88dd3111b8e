import { isMirrorPod, type Pod, type Stored } from '@naru/api';
import type { Informer } from '@naru/client';
import type { Clock, Logger } from '@naru/component';
import { restoredPod } from '../plan/restored-pod.ts';
import { labels, type RuntimeService } from '../runtime-service.ts';
import type { PodStorage } from './pod-storage.ts';
import type { PodWorker } from './pod-worker.ts';
import type { StatusManager } from './status-manager.ts';

/** How eagerly a runtime's pods are synced. */
export interface SyncPolicy {
  /** The period of the container relist, which catches missed runtime events. */
  readonly relistMs: number;
  /** The period at which every pod is synced without a trigger; undefined for never. */
  readonly resyncMs: number | undefined;
  /** Whether an update from the API triggers a sync. */
  readonly needsSync: (pod: Stored<Pod>, previous: Stored<Pod>) => boolean;
  /** Whether a deleted pod's final status is written before the pod is removed from the API. */
  readonly reportsFinalStatus: boolean;
}

interface PodWorkersOptions {
  readonly runtime: RuntimeService;
  readonly statuses: Pick<StatusManager, 'observe'>;
  readonly storage: Pick<PodStorage, 'removeOrphans'>;
  readonly syncPolicy: SyncPolicy;
  readonly newWorker: (pod: Stored<Pod>, onFinished: () => void) => PodWorker;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/** One worker per pod of this node: follows the API's pods and the runtime's events. */
export class PodWorkers implements AsyncDisposable {
  readonly #options: PodWorkersOptions;
  readonly #workers = new Map<string, PodWorker>();
  #watchesRuntime = false;
  /** What the runtime had at the last relist, by container. */
  #seen = new Map<string, { readonly state: string; readonly podUid: string }>();

  constructor(options: PodWorkersOptions) {
    this.#options = options;
  }

  get workers(): Iterable<PodWorker> {
    return this.#workers.values();
  }

  /** The workers whose pods may still use the node's resources. */
  get active(): readonly PodWorker[] {
    return [...this.#workers.values()].filter(({ isActive }) => isActive);
  }

  get size(): number {
    return this.#workers.size;
  }

  /** By the name that it has in the API. One that the API has forgotten may still end here, and is not found. */
  find(namespace: string, name: string): PodWorker | undefined {
    for (const worker of this.#workers.values())
      if (!worker.isGone && worker.pod.metadata.name === name && worker.pod.metadata.namespace === namespace)
        return worker;
    return undefined;
  }

  /** What a pod's probes say has changed: it is told at once, whatever its worker waits for. */
  probed(podUid: string): void {
    this.#workers.get(podUid)?.reportProbes();
  }

  /** Begins to follow the API's pods; to be called once the informer has synced and the runtime has taken up what runs. */
  async start(informer: Informer<Pod>): Promise<void> {
    this.watchRuntime();
    informer.addHandlers({
      added: (pod) => this.#observe(pod),
      updated: (pod, old) => {
        // Deleted and made anew under the same name between two looks.
        if (pod.metadata.uid !== old.metadata.uid) this.remove(old);
        this.#observe(pod);
      },
      deleted: (pod) => this.remove(pod),
    });
    await this.#terminateOrphans();
  }

  /** Looks after what runs from now on; what the API says may come later. */
  watchRuntime(): void {
    if (this.#watchesRuntime) return;
    this.#watchesRuntime = true;
    const { runtime, signal, clock, syncPolicy } = this.#options;
    const { relistMs, resyncMs } = syncPolicy;
    runtime.onContainerEvent(({ podUid }) => this.wake(podUid));
    const relist = (): void => {
      if (signal.aborted) return;
      this.#relist()
        .catch((error: unknown) => this.#options.logger.warn({ err: error }, 'failed to list containers'))
        .finally(() => clock.after(relistMs, relist));
    };
    clock.after(relistMs, relist);
    if (resyncMs === undefined) return;
    const resync = (): void => {
      if (signal.aborted) return;
      for (const worker of this.#workers.values()) worker.wake();
      clock.after(resyncMs, resync);
    };
    clock.after(resyncMs, resync);
  }

  wake(podUid: string): void {
    this.#workers.get(podUid)?.wake();
  }

  /** Waits for the syncs in progress. The signal must have aborted, or new ones can start. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#workers.values()].map(async (worker) => await worker.idle()));
  }

  /** Whether a pod of this uid runs here, or ends. */
  has(podUid: string): boolean {
    return this.#workers.has(podUid);
  }

  /** What a mirror shows runs here already. */
  #observe(pod: Stored<Pod>): void {
    if (!isMirrorPod(pod)) this.put(pod);
  }

  /** Runs a pod, or takes notice of its change. */
  put(pod: Stored<Pod>): void {
    const uid = pod.metadata.uid;
    const known = this.#workers.get(uid);
    if (known !== undefined) {
      this.#options.statuses.observe(pod);
      if (this.#options.syncPolicy.needsSync(pod, known.pod)) known.update(pod);
      return;
    }
    this.#add(pod).wake();
  }

  #add(pod: Stored<Pod>): PodWorker {
    const { uid } = pod.metadata;
    const worker = this.#options.newWorker(pod, () => this.#workers.delete(uid));
    this.#workers.set(uid, worker);
    return worker;
  }

  /** Ends a pod that is wanted no more. */
  remove(pod: Stored<Pod>): void {
    this.#workers.get(pod.metadata.uid)?.remove();
  }

  /** The net under the events: wakes the pods of which a container is not as it was at the last look. */
  async #relist(): Promise<void> {
    const now = new Map<string, { readonly state: string; readonly podUid: string }>();
    const changed = new Set<string>();
    for (const { id, state, labels: of } of await this.#options.runtime.listContainers()) {
      const podUid = of[labels.podUid] ?? '';
      now.set(id, { state, podUid });
      if (this.#seen.get(id)?.state !== state) changed.add(podUid);
    }
    for (const [id, { podUid }] of this.#seen) if (!now.has(id)) changed.add(podUid);
    this.#seen = now;
    for (const uid of changed) this.wake(uid);
  }

  /** Pods that were deleted while no kubelet looked end as any other does; what is left of those that ended is removed. */
  async #terminateOrphans(): Promise<void> {
    const { runtime, storage, logger } = this.#options;
    for (const sandbox of await runtime.listPodSandbox()) {
      const { uid, namespace, name } = sandbox.metadata;
      if (this.#workers.has(uid)) continue;
      logger.info({ pod: `${namespace}/${name}` }, 'terminating orphaned pod');
      const containers = await runtime.listContainers({ labelSelector: { [labels.podUid]: uid } });
      this.#add(restoredPod(sandbox, containers)).remove();
    }
    await storage.removeOrphans((uid) => this.#workers.has(uid));
  }
}
