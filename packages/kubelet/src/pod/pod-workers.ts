import { isMirrorPod, type Pod, type Stored } from '@naru/api';
import type { Informer } from '@naru/client';
import type { Clock, Logger } from '@naru/component';
import type { DraManager } from '../dra/dra-manager.ts';
import type { KubeletMetrics } from '../kubelet-metrics.ts';
import { specOf } from '../plan/pod-spec.ts';
import { restoredPod } from '../plan/restored-pod.ts';
import { labels, type PodSandbox, type RuntimeService } from '../runtime-service.ts';
import type { PodStorage } from './pod-storage.ts';
import type { PodWorker } from './pod-worker.ts';
import type { StatusManager } from './status-manager.ts';

/** How eagerly a runtime's pods are synced. */
export interface SyncPolicy {
  /** The period of the container relist, which catches missed runtime events; undefined if none can be missed. */
  readonly relistMs: number | undefined;
  /** The period of the sandbox relist. Absent if sandboxes cannot stop on their own. */
  readonly sandboxRelistMs?: number | undefined;
  /** The period at which every pod is synced without a trigger; undefined for never. */
  readonly resyncMs: number | undefined;
  /** Whether an update from the API triggers a sync. */
  readonly needsSync: (pod: Stored<Pod>, previous: Stored<Pod>) => boolean;
  /** How long a deleted pod keeps running, for a runtime whose containers would stop instantly. Default: 0. */
  readonly stopMs?: number;
  /** How long the first status of a started container with `stdin` is held back. Default: 0. */
  readonly interactiveStartMs?: number;
  /** Whether a new worker takes waiting reasons, restart backoff and a deleted pod's final status from the API. Default: false. */
  readonly resumesFromStatus?: boolean;
}

interface PodWorkersOptions {
  readonly runtime: RuntimeService;
  readonly statuses: Pick<StatusManager, 'observe'>;
  readonly storage: Pick<PodStorage, 'removeOrphans'>;
  readonly dra?: Pick<DraManager, 'removeOrphans'> | undefined;
  readonly syncPolicy: SyncPolicy;
  readonly newWorker: (pod: Stored<Pod>, onFinished: () => void) => PodWorker;
  readonly metrics?: KubeletMetrics | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/** Keeps one worker per pod on this node, and passes pod updates and runtime events to it. */
export class PodWorkers implements AsyncDisposable {
  readonly #options: PodWorkersOptions;
  readonly #workers = new Map<string, PodWorker>();
  #watchesRuntime = false;
  #hasAllPods = false;
  /** The containers seen at the last relist, by id. */
  #seen = new Map<string, { readonly state: string; readonly podUid: string }>();
  /** The sandboxes seen at the last relist, by id. */
  #sandboxes = new Map<string, PodSandbox>();
  #endRelistInterval: ((labels: object) => void) | undefined;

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

  /** False until the pods of the API server have been listed. Only static pods have workers before that. */
  get hasAllPods(): boolean {
    return this.#hasAllPods;
  }

  get size(): number {
    return this.#workers.size;
  }

  /** Finds a pod's worker by name. Pods that were deleted from the API but are still terminating are skipped. */
  find(namespace: string, name: string): PodWorker | undefined {
    for (const worker of this.#workers.values())
      if (!worker.isGone && worker.pod.metadata.name === name && worker.pod.metadata.namespace === namespace)
        return worker;
    return undefined;
  }

  /** Reports a pod's changed probe results immediately, even if its worker is busy. */
  probed(podUid: string): void {
    this.#workers.get(podUid)?.reportProbes();
  }

  /** Starts handling pod events. Call it after the informer has synced and the runtime has adopted the running containers. */
  async start(informer: Informer<Pod>): Promise<void> {
    this.watchRuntime();
    informer.addHandlers({
      added: (pod) => this.#observe(pod),
      updated: (pod) => this.#observe(pod),
      deleted: (pod) => this.remove(pod),
    });
    this.#hasAllPods = true;
    await this.#terminateOrphans();
  }

  /** Starts handling runtime events, relists and resyncs. It does not need the API server. */
  watchRuntime(): void {
    if (this.#watchesRuntime) return;
    this.#watchesRuntime = true;
    const { runtime, logger, syncPolicy } = this.#options;
    runtime.onContainerEvent((event) => this.#workers.get(event.podUid)?.containerChanged(event));
    this.#repeat(syncPolicy.relistMs, async () => {
      using _ = this.#measureRelist();
      await this.#relist().catch((error: unknown) => logger.warn({ err: error }, 'failed to list containers'));
    });
    this.#repeat(syncPolicy.sandboxRelistMs, async () => {
      using _ = this.#measureRelist();
      await this.#relistSandboxes().catch((error: unknown) => logger.debug({ err: error }, 'failed to list sandboxes'));
    });
    this.#repeat(syncPolicy.resyncMs, async () => {
      for (const worker of this.#workers.values()) worker.wake();
    });
  }

  #measureRelist(): Disposable {
    const { metrics } = this.#options;
    this.#endRelistInterval?.({});
    this.#endRelistInterval = metrics?.startTimer('relistInterval');
    const end = metrics?.startTimer('relist');
    return { [Symbol.dispose]: () => end?.({}) };
  }

  /** Runs a task that does not reject with a pause of `periodMs` before each run; never if that is undefined. */
  #repeat(periodMs: number | undefined, task: () => Promise<void>): void {
    const { clock, signal } = this.#options;
    if (periodMs === undefined) return;
    const run = (): void => {
      if (!signal.aborted) void task().then(() => this.#repeat(periodMs, task));
    };
    clock.after(periodMs, run, { kind: 'periodic' });
  }

  /** Syncs a pod because something that it depends on has changed, such as a volume or a Secret. */
  wake(podUid: string): void {
    this.#workers.get(podUid)?.retry();
  }

  /** Waits for the syncs in progress. The signal must have aborted, or new ones can start. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#workers.values()].map(async (worker) => await worker.idle()));
  }

  /** Whether the pod has a worker, which includes terminating pods. */
  has(podUid: string): boolean {
    return this.#workers.has(podUid);
  }

  /** Mirror pods are ignored, since their static pods already have workers. */
  #observe(pod: Stored<Pod>): void {
    if (!isMirrorPod(pod)) this.put(pod);
  }

  /** Creates a worker for a new pod, or passes an update to the existing worker. */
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

  /** Terminates a pod that has been deleted. */
  remove(pod: Stored<Pod>): void {
    this.#workers.get(pod.metadata.uid)?.remove();
  }

  /** Wakes the pods whose containers have changed state since the last relist, in case a runtime event was missed. */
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
    for (const uid of changed) this.#workers.get(uid)?.wake();
  }

  /** Wakes the pods whose sandboxes have stopped or disappeared since the last relist. No container event reports that. */
  async #relistSandboxes(): Promise<void> {
    const before = this.#sandboxes;
    const now = new Map((await this.#options.runtime.listPodSandbox()).map((each) => [each.id, each]));
    this.#sandboxes = now;
    for (const [id, { metadata }] of new Map([...before, ...now]))
      if (before.get(id)?.state !== 'SANDBOX_NOTREADY' && now.get(id)?.state !== 'SANDBOX_READY')
        this.#workers.get(metadata.uid)?.sandboxStopped();
  }

  /** Terminates the pods that were deleted while the kubelet was down, and releases the resources of unknown pods. */
  async #terminateOrphans(): Promise<void> {
    const { runtime, storage, dra, logger } = this.#options;
    for (const sandbox of await runtime.listPodSandbox()) {
      const { uid, namespace, name } = sandbox.metadata;
      if (this.#workers.has(uid)) continue;
      logger.info({ pod: `${namespace}/${name}` }, 'terminating orphaned pod');
      const containers = await runtime.listContainers({ labelSelector: { [labels.podUid]: uid } });
      const pod = restoredPod(sandbox, containers);
      // Its replacement may already run, so it gets the grace period of a force-deleted pod.
      this.#add({ ...pod, spec: { ...specOf(pod), terminationGracePeriodSeconds: 0 } }).remove();
    }
    dra?.removeOrphans((uid) => this.#workers.has(uid));
    await storage.removeOrphans((uid) => this.#workers.has(uid));
  }
}
