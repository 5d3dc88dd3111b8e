import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { equalJson, isMirrorPod, type Pod } from '@naru/api';
import type { Informer } from '@naru/client';
import { removeTree } from '@naru/node';
import { messageOf } from '../errors.ts';
import { restoredPod } from '../plan/restored-pod.ts';
import { labels } from '../runtime-service.ts';
import { ContainerKiller } from './container-killer.ts';
import { ContainerStarter } from './container-starter.ts';
import type { PodContext } from './pod-context.ts';
import { PodWorker } from './pod-worker.ts';

/** Pods are looked at this often even if nothing happened: what volumes show may have changed unseen. */
const RESYNC_MS = 60_000;
const ORPHAN_RETRY_MS = 10_000;

/** One worker per pod of this node: follows the API's pods and the runtime's events. */
export class PodWorkers implements AsyncDisposable {
  readonly #context: PodContext;
  readonly #starter: ContainerStarter;
  readonly #killer: ContainerKiller;
  readonly #workers = new Map<string, PodWorker>();
  #watchesRuntime = false;
  /** What the runtime had at the last relist, by container. */
  #seen = new Map<string, { readonly state: string; readonly podUid: string }>();

  constructor(context: PodContext) {
    this.#context = context;
    this.#killer = new ContainerKiller(context);
    this.#starter = new ContainerStarter(context, this.#killer);
  }

  get workers(): Iterable<PodWorker> {
    return this.#workers.values();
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
  async start(informer: Informer<Pod>, options: { readonly relistMs: number }): Promise<void> {
    this.watchRuntime(options);
    informer.addHandlers({
      added: (pod) => this.#observe(pod),
      updated: (pod, old) => {
        // Deleted and made anew under the same name between two looks.
        if (pod.metadata.uid !== old.metadata.uid) this.remove(old);
        this.#observe(pod);
      },
      deleted: (pod) => this.remove(pod),
    });
    await this.#endOrphans();
  }

  /** Looks after what runs from now on; what the API says may come later. */
  watchRuntime(options: { readonly relistMs: number }): void {
    if (this.#watchesRuntime) return;
    this.#watchesRuntime = true;
    const { runtime, signal, clock } = this.#context;
    runtime.onContainerEvent(({ podUid }) => this.wake(podUid));
    const relist = (): void => {
      if (signal.aborted) return;
      this.#relist()
        .catch((error: unknown) => this.#context.logger.warn({ err: error }, 'failed to list containers'))
        .finally(() => clock.after(options.relistMs, relist));
    };
    clock.after(options.relistMs, relist);
    const resync = (): void => {
      if (signal.aborted) return;
      if (!this.#context.isHollow) for (const worker of this.#workers.values()) worker.wake();
      clock.after(RESYNC_MS, resync);
    };
    clock.after(RESYNC_MS, resync);
  }

  wake(podUid: string): void {
    this.#workers.get(podUid)?.wake();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#workers.values()].map(async (worker) => await worker.idle()));
  }

  /** Whether a pod of this uid runs here, or ends. */
  has(podUid: string): boolean {
    return this.#workers.has(podUid);
  }

  /** What a mirror shows runs here already. */
  #observe(pod: Pod): void {
    if (!isMirrorPod(pod)) this.put(pod);
  }

  /** Runs a pod, or takes notice of its change. */
  put(pod: Pod): void {
    const uid = pod.metadata.uid ?? '';
    const known = this.#workers.get(uid);
    if (known !== undefined) {
      this.#context.statuses.observe(pod);
      // Thousands of hollow pods: what only echoes their status is not worth another look.
      if (this.#context.isHollow && isEcho(pod, known.pod)) return;
      known.update(pod);
      return;
    }
    this.#add(pod).wake();
  }

  #add(pod: Pod): PodWorker {
    const worker = new PodWorker(pod, {
      context: this.#context,
      starter: this.#starter,
      killer: this.#killer,
      onFinished: (uid) => this.#workers.delete(uid),
    });
    this.#workers.set(worker.uid, worker);
    return worker;
  }

  /** Ends a pod that is wanted no more. */
  remove(pod: Pod): void {
    this.#workers.get(pod.metadata.uid ?? '')?.remove();
  }

  /** The net under the events: wakes the pods of which a container is not as it was at the last look. */
  async #relist(): Promise<void> {
    const now = new Map<string, { readonly state: string; readonly podUid: string }>();
    const changed = new Set<string>();
    for (const { id, state, labels: of } of await this.#context.runtime.listContainers()) {
      const podUid = of[labels.podUid] ?? '';
      now.set(id, { state, podUid });
      if (this.#seen.get(id)?.state !== state) changed.add(podUid);
    }
    for (const [id, { podUid }] of this.#seen) if (!now.has(id)) changed.add(podUid);
    this.#seen = now;
    for (const uid of changed) this.wake(uid);
  }

  /** Pods that were deleted while no kubelet looked end as any other does; what is left of those that ended is removed. */
  async #endOrphans(): Promise<void> {
    const { runtime, logger, podsFolder, podLogsFolder, isHollow } = this.#context;
    for (const sandbox of await runtime.listPodSandbox()) {
      const { uid, namespace, name } = sandbox.metadata;
      if (this.#workers.has(uid)) continue;
      logger.info({ pod: `${namespace}/${name}` }, 'terminating orphaned pod');
      const containers = await runtime.listContainers({ labelSelector: { [labels.podUid]: uid } });
      this.#add(restoredPod(sandbox, containers)).remove();
    }
    if (isHollow) return;
    for (const uid of readdirSync(podsFolder)) if (!this.#workers.has(uid)) this.#tearDown(uid);
    if (!existsSync(podLogsFolder)) return;
    for (const entry of readdirSync(podLogsFolder)) {
      const uid = entry.slice(entry.lastIndexOf('_') + 1);
      if (!this.#workers.has(uid)) await removeTree(join(podLogsFolder, entry));
    }
  }

  /** By the volumes' own way, which unmounts first. What needs a driver waits until that is there: it may run in a pod itself. */
  #tearDown(uid: string): void {
    const { volumes, logger, clock, signal } = this.#context;
    volumes.tearDown(uid).catch((error: unknown) => {
      if (signal.aborted) return;
      logger.warn({ pod: uid, err: messageOf(error) }, 'failed to clean up the volumes of an orphaned pod, retrying');
      clock.after(ORPHAN_RETRY_MS, () => this.#tearDown(uid));
    });
  }
}

/** Whether nothing that a hollow pod lives by differs between two versions of it. */
function isEcho({ metadata: a }: Pod, { metadata: b }: Pod): boolean {
  return (
    a.generation !== undefined &&
    a.generation === b.generation &&
    a.deletionTimestamp === b.deletionTimestamp &&
    equalJson(a.annotations, b.annotations) &&
    a.deletionGracePeriodSeconds === b.deletionGracePeriodSeconds
  );
}
