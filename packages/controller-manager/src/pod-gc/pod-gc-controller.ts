import { getOrInsert, isNotFound, keyOf, nodes, pods, type Node, type Pod } from '@naru/api';
import type { Informer } from '@naru/client';
import type { ControllerContext, ControlLoop } from '../controller-context.ts';
import { disruptionTarget } from '../node-lifecycle/evict-pod.ts';
import { isPodTerminal } from '../pod/plan/pod-state.ts';
import { MemoryBudgetCheck } from './memory-budget-check.ts';
import { planFullClusterGc, planPodGc, type GcCandidate } from './plan.ts';

/** Upstream's period. Pod GC is only a safety net behind other controllers, so its latency does not matter. */
const GC_PERIOD_MS = 20_000;
/** How long a node must be missing before its pods are deleted. It may only be slow to register. */
const QUARANTINE_MS = 40_000;

/**
 * Deletes pods of deleted nodes, terminating pods that are unscheduled or on out-of-service nodes, and the oldest terminated pods
 * beyond the threshold. Above the memory budget, it also deletes the terminated pods of ReplicaSets and ReplicationControllers.
 */
export class PodGcController implements ControlLoop {
  readonly #context: ControllerContext;
  readonly #nodes: Informer<Node>;
  readonly #pods: Informer<Pod>;
  readonly #budget: MemoryBudgetCheck;
  readonly #missingSince = new Map<string, number>();
  readonly #stop = new AbortController();
  #running: Promise<void> | undefined;

  constructor(context: ControllerContext) {
    this.#context = context;
    this.#nodes = context.informers.informer(nodes);
    this.#pods = context.informers.informer(pods);
    this.#budget = new MemoryBudgetCheck(context);
  }

  start(signal: AbortSignal): void {
    this.#running = this.#run(AbortSignal.any([signal, this.#stop.signal]));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('the pod garbage collector is disposed'));
    await this.#running;
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, logger } = this.#context;
    const hasWork = (): boolean => this.#plan().length > 0;
    while (!signal.aborted) {
      try {
        await this.#collect(signal);
      } catch (error) {
        if (!signal.aborted) logger.warn({ err: error }, 'pod garbage collection failed');
      }
      await clock.sleep(GC_PERIOD_MS, { signal, kind: 'periodic', hasWork }).catch(() => {});
    }
  }

  #plan(): readonly GcCandidate[] {
    const byName = new Map(this.#nodes.list().map((node) => [node.metadata.name, node]));
    return planPodGc(this.#pods.list(), byName, this.#context.options.terminatedPodGcThreshold);
  }

  async #collect(signal: AbortSignal): Promise<void> {
    const doomed = this.#plan();
    const missing = await this.#missingNodes(doomed, signal);
    for (const each of doomed) {
      if (each.reason === 'orphaned' && !missing.has(each.pod.spec?.nodeName ?? '')) continue;
      await this.#remove(each, signal);
    }
    const terminated = planFullClusterGc(this.#pods.list(), this.#context.clock.now());
    if (terminated.length > 0 && (await this.#budget.isExceeded(signal)))
      for (const each of terminated) await this.#remove(each, signal);
  }

  /** The nodes of orphaned pods that have been missing for the quarantine period and that the API server confirms absent. */
  async #missingNodes(doomed: readonly GcCandidate[], signal: AbortSignal): Promise<ReadonlySet<string>> {
    const { client, clock, logger } = this.#context;
    const nowMs = clock.monotonic();
    const candidates = new Set(
      doomed.filter(({ reason }) => reason === 'orphaned').map(({ pod }) => pod.spec?.nodeName ?? ''),
    );
    for (const name of this.#missingSince.keys()) if (!candidates.has(name)) this.#missingSince.delete(name);
    const missing = new Set<string>();
    for (const name of candidates) {
      const since = getOrInsert(this.#missingSince, name, () => nowMs);
      if (nowMs - since < QUARANTINE_MS) continue;
      try {
        await client.get(nodes, name, { signal });
      } catch (error) {
        signal.throwIfAborted();
        if (isNotFound(error)) missing.add(name);
        else logger.warn({ err: error, node: name }, 'failed to get a node');
      }
    }
    return missing;
  }

  /** A failure is logged, so that a pod whose deletion a webhook denies does not block the others. */
  async #remove({ pod, reason }: GcCandidate, signal: AbortSignal): Promise<void> {
    const { client, clock, logger } = this.#context;
    const { name, namespace, uid, generation } = pod.metadata;
    logger.info({ pod: keyOf(pod), reason }, 'garbage collecting a pod');
    try {
      if (!isPodTerminal(pod)) {
        const cause = { reason: 'DeletionByPodGC', message: 'PodGC: node no longer exists' };
        const conditions = reason === 'orphaned' ? [disruptionTarget(pod, cause, clock.now())] : undefined;
        const patch = { metadata: { uid }, status: { phase: 'Failed', observedGeneration: generation, conditions } };
        await client.patch(pods, name, 'strategic', patch, { namespace, subresource: 'status', signal });
      }
      await client.delete(pods, name, { namespace, signal, body: { gracePeriodSeconds: 0, preconditions: { uid } } });
    } catch (error) {
      signal.throwIfAborted();
      if (!isNotFound(error)) logger.warn({ err: error, pod: keyOf(pod) }, 'failed to garbage collect a pod');
    }
  }
}
