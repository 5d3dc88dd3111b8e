import {
  daemonSets,
  isBeingDeleted,
  keyOf,
  labelSelectorFrom,
  nodes,
  pods,
  semanticDeepEqual,
  type DaemonSet,
  type Node,
  type Pod,
  type Stored,
} from '@naru/api';
import { getByKey, unlessGone, type ReconcileResult } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { Expectations } from '../expectations.ts';
import { HASH_LABEL, type HistoryPlan } from '../history/plan.ts';
import { RevisionHistory } from '../history/revision-history.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { OwnedPods } from '../ownership/owned-pods.ts';
import { PodControl } from '../pod/pod-control.ts';
import { podFromTemplate } from '../pod/plan/pod-from-template.ts';
import { nextAvailableMs } from '../pod/plan/pod-state.ts';
import { updateStatus } from '../writes.ts';
import { FailedPodsBackoff } from './failed-pods-backoff.ts';
import { hashOf, planCleanup } from './plan/history.ts';
import type { ObservedDaemonSet } from './plan/observed.ts';
import { targetNodeOf, templateForNode } from './plan/placement.ts';
import { planDaemonSet, type DaemonSetPlan } from './plan.ts';
import { planStatus } from './plan/status.ts';

/** Maximum number of pod creations, and of deletions, per sync (upstream's value). */
const BURST_REPLICAS = 250;

/** Runs one pod of each DaemonSet on every eligible node. */
export class DaemonSetController extends KeyedLoop {
  readonly #daemonSets = this.context.informers.informer(daemonSets);
  readonly #nodes = this.context.informers.informer(nodes);
  readonly #owned: OwnedPods<DaemonSet>;
  readonly #history: RevisionHistory<DaemonSet>;
  readonly #recorder = this.context.recorder('daemonset-controller');
  readonly #expectations = this.disposables.use(new Expectations(this.context.clock, (key) => this.queue.add(key)));
  readonly #podControl = new PodControl(this.context.client, this.#recorder, this.#expectations);
  readonly #backoff = new FailedPodsBackoff();

  constructor(context: ControllerContext) {
    super(context, { name: 'daemonset', workers: context.options.concurrentSyncs.daemonSet });
    this.#history = new RevisionHistory(context, {
      owners: this.#daemonSets,
      hashLabel: HASH_LABEL,
      releases: true,
      enqueue: (key) => this.queue.add(key),
    });
    const enqueue = (daemonSet: Stored<DaemonSet>): void => this.enqueuePaced(keyOf(daemonSet));
    this.#daemonSets.addHandlers({
      added: enqueue,
      updated: enqueue,
      deleted: (daemonSet) => this.#expectations.forget(keyOf(daemonSet)),
    });
    const enqueueAll = (): void => {
      for (const daemonSet of this.#daemonSets.list()) enqueue(daemonSet);
    };
    this.#nodes.addHandlers({
      added: enqueueAll,
      updated: (node, old) => {
        if (placementFacts(node) !== placementFacts(old)) enqueueAll();
      },
      deleted: enqueueAll,
    });
    this.#owned = new OwnedPods(context, {
      owners: this.#daemonSets,
      selectorOf: ({ spec }) => labelSelectorFrom(spec?.selector),
      expectations: this.#expectations,
      enqueue: (key) => this.enqueuePaced(key),
    });
  }

  protected override async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const { client, clock } = this.context;
    const daemonSet = getByKey(this.#daemonSets, key);
    if (daemonSet === undefined || isBeingDeleted(daemonSet)) return {};
    // An empty selector would adopt every pod in the namespace.
    if (labelSelectorFrom(daemonSet.spec?.selector).empty) {
      const message = 'This daemon set is selecting all pods. A non-empty selector is required.';
      this.#recorder.event(daemonSet, { type: 'Warning', reason: 'SelectingAll', message });
      return {};
    }
    const satisfied = this.#expectations.satisfied(daemonSet);
    const claimed = await this.#owned.claim(daemonSet, signal);
    const revisions = await this.#history.sync(daemonSet, signal);
    if (await this.#mergeDuplicates(claimed, revisions, signal)) return {};
    const nowMs = clock.now();
    const observed: ObservedDaemonSet = {
      daemonSet,
      nodes: this.#nodes.list(),
      pods: claimed,
      hash: hashOf(revisions.update),
      nowMs,
      backoffLeftMs: (node) => this.#backoff.leftMs(backoffKey(daemonSet, node), nowMs),
    };
    // Each step of a rollout would wait for a timer, and an embedded cluster fires only a few of those when it settles.
    if (clock.virtual === undefined) this.pace(key, observed.nodes.length);
    const plan = planDaemonSet(observed);
    const failure = satisfied ? await this.#applyPlan(key, observed, plan, signal) : undefined;
    // A generation counts as observed only once a sync has acted on it.
    const status = planStatus(
      observed,
      satisfied ? daemonSet.metadata.generation : daemonSet.status?.observedGeneration,
    );
    if (!semanticDeepEqual(status, daemonSet.status ?? {}))
      await updateStatus(client, daemonSets, { ...daemonSet, status }, signal);
    // Thrown only here, so that the status is updated even if pod writes failed.
    if (failure !== undefined) throw failure;
    if (satisfied) await this.#history.delete(planCleanup(observed, revisions), signal);
    const minReadySeconds = daemonSet.spec?.minReadySeconds ?? 0;
    const availableMs = minReadySeconds === 0 ? undefined : nextAvailableMs(claimed, minReadySeconds, nowMs);
    const next = Math.min(availableMs ?? Infinity, plan.requeueAfterMs ?? Infinity);
    return { requeueAfterMs: next === Infinity ? undefined : next };
  }

  /**
   * Moves the pods of duplicate revisions to the latest one, and deletes the duplicates once the cache has no such pods. Resolves
   * with whether it moved pods, whose events then requeue the DaemonSet.
   */
  async #mergeDuplicates(
    claimed: readonly Stored<Pod>[],
    { update, duplicates }: HistoryPlan,
    signal: AbortSignal,
  ): Promise<boolean> {
    const hash = hashOf(update);
    const hashes = new Set(duplicates.map(hashOf).filter((each) => each !== hash));
    const moved = claimed.filter(({ metadata }) => hashes.has(metadata.labels?.[HASH_LABEL] ?? ''));
    for (const { metadata } of moved) {
      const { name, namespace, uid } = metadata;
      const patch = { metadata: { uid, labels: { [HASH_LABEL]: hash } } };
      await unlessGone(this.context.client.patch(pods, name, 'merge', patch, { namespace, signal }));
    }
    if (moved.length === 0) await this.#history.delete(duplicates, signal);
    return moved.length > 0;
  }

  /** Creates and deletes the planned pods. Resolves with the first error, if any. */
  async #applyPlan(
    key: string,
    { daemonSet, hash, nowMs }: ObservedDaemonSet,
    plan: DaemonSetPlan,
    signal: AbortSignal,
  ): Promise<unknown> {
    const create = plan.create.slice(0, BURST_REPLICAS);
    const remove = plan.remove.slice(0, BURST_REPLICAS);
    if (create.length + remove.length === 0) return undefined;
    for (const pod of plan.terminal.slice(0, BURST_REPLICAS)) this.#recordTerminalPod(daemonSet, pod, nowMs);
    this.#podControl.expect(daemonSet, { create: create.length, remove });
    const wanted = create.map((node) => podFromTemplate(templateForNode(daemonSet, node, hash), daemonSet, daemonSets));
    const [created, deleted] = await Promise.all([
      this.#podControl.create(daemonSet, key, wanted, signal),
      this.#podControl.delete(daemonSet, key, remove, signal),
    ]);
    return created.error ?? deleted.error;
  }

  #recordTerminalPod(daemonSet: Stored<DaemonSet>, pod: Stored<Pod>, nowMs: number): void {
    const { namespace, name } = pod.metadata;
    const node = targetNodeOf(pod) ?? '';
    const what = `daemon pod ${namespace}/${name} on node ${node}`;
    if (pod.status?.phase === 'Failed') {
      this.#backoff.replaced(backoffKey(daemonSet, node), nowMs);
      const message = `Found failed ${what}, will try to kill it`;
      this.#recorder.event(daemonSet, { type: 'Warning', reason: 'FailedDaemonPod', message });
    } else {
      const message = `Found succeeded ${what}, will try to delete it`;
      this.#recorder.event(daemonSet, { type: 'Normal', reason: 'SucceededDaemonPod', message });
    }
  }
}

/** Includes the generation, so that editing the DaemonSet resets the backoff: the kubelet may admit the new pod. */
function backoffKey({ metadata }: Stored<DaemonSet>, node: string): string {
  return `${metadata.uid}/${metadata.generation}/${node}`;
}

/** Serializes the node fields that affect daemon pod placement. */
function placementFacts({ metadata, spec }: Stored<Node>): string {
  return JSON.stringify([metadata.labels, spec?.taints]);
}
