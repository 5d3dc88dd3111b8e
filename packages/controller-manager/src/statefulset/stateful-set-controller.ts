import {
  isAlreadyExists,
  isBeingDeleted,
  isNotFound,
  keyOf,
  labelSelectorFrom,
  namespaceOf,
  persistentVolumeClaims,
  pods,
  semanticDeepEqual,
  splitKey,
  statefulSets,
  type ControllerRevision,
  type Named,
  type PersistentVolumeClaim,
  type Pod,
  type StatefulSet,
  type Stored,
} from '@naru/api';
import { unlessGone, type EventRecorder, type Informer, type ReconcileResult } from '@naru/client';
import { messageOf } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { Expectations } from '../expectations.ts';
import { HASH_LABEL, REVISION_HASH_LABEL, type HistoryPlan } from '../history/plan.ts';
import { RevisionHistory } from '../history/revision-history.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { isNamespaceTerminating } from '../namespace/terminating.ts';
import { OwnedPods } from '../ownership/owned-pods.ts';
import { nextAvailableMs } from '../pod/plan/pod-state.ts';
import { slowStartBatch } from '../slow-start.ts';
import { claimNames, claimsFor, isStale, planClaimOwners } from './plan/claims.ts';
import { ordinalOf, parsePodName } from './plan/identity.ts';
import { planActions, type StatefulSetAction } from './plan.ts';
import { planStatus } from './plan/status.ts';

/** Manages the pods of StatefulSets, which have stable names, ordered rollout and persistent claims. */
export class StatefulSetController extends KeyedLoop {
  readonly #statefulSets: Informer<StatefulSet>;
  readonly #claims: Informer<PersistentVolumeClaim>;
  readonly #owned: OwnedPods<StatefulSet>;
  readonly #history: RevisionHistory<StatefulSet>;
  readonly #expectations: Expectations;
  readonly #recorder: EventRecorder;

  constructor(context: ControllerContext) {
    super(context, { name: 'statefulset', workers: context.options.concurrentSyncs.statefulSet });
    this.#recorder = context.recorder('statefulset-controller');
    this.#expectations = this.disposables.use(new Expectations(context.clock, (key) => this.queue.add(key)));
    this.#statefulSets = context.informers.informer(statefulSets);
    this.#history = new RevisionHistory(context, {
      owners: this.#statefulSets,
      hashLabel: REVISION_HASH_LABEL,
      enqueue: (key) => this.queue.add(key),
    });
    this.#claims = context.informers.informer(persistentVolumeClaims);
    const enqueue = (statefulSet: Stored<StatefulSet>): void => this.queue.add(keyOf(statefulSet));
    this.#statefulSets.addHandlers({
      added: enqueue,
      updated: enqueue,
      deleted: (statefulSet) => this.#expectations.forget(keyOf(statefulSet)),
    });
    this.#owned = new OwnedPods(context, {
      owners: this.#statefulSets,
      ownerResource: statefulSets,
      selectorOf: ({ spec }) => labelSelectorFrom(spec?.selector),
      expectations: this.#expectations,
      enqueue: (key) => this.queue.add(key),
    });
    // A StatefulSet may be waiting for a pod name to become free, even if it did not own the deleted pod.
    this.#owned.informer.addHandlers({
      deleted: (pod) => {
        const statefulSet = this.#statefulSets.get(namespaceOf(pod), parsePodName(pod.metadata.name)?.set ?? '');
        if (statefulSet !== undefined) enqueue(statefulSet);
      },
    });
    this.#claims.addHandlers({
      deleted: ({ metadata: { namespace, name } }) => {
        for (const each of this.#statefulSets.list(namespace))
          if (each.spec?.volumeClaimTemplates?.some(({ metadata }) => name.startsWith(`${metadata?.name}-`)) === true)
            enqueue(each);
      },
    });
  }

  protected override async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const { client, clock } = this.context;
    const { namespace, name } = splitKey(key);
    const statefulSet = this.#statefulSets.get(namespace, name);
    if (statefulSet === undefined) return {};
    // Fixed names already prevent duplicate pods. Expectations prevent acting on a pod whose deletion is not yet cached.
    const satisfied = this.#expectations.satisfied(statefulSet);
    const claimed = await this.#owned.claim(statefulSet, signal, (pod) => ordinalOf(statefulSet, pod) !== undefined);
    const revisions = await this.#history.sync(statefulSet, signal);
    const observed = {
      statefulSet,
      pods: claimed,
      updateRevision: revisions.update,
      currentRevision: currentOf(statefulSet, revisions),
      nowMs: clock.now(),
    };
    const status = planStatus(observed);
    let failure: unknown;
    if (satisfied && !isBeingDeleted(statefulSet)) {
      // Update PVC owners before deleting any pod, since a PVC may have to be garbage collected with its pod.
      for (const pod of claimed) await this.#syncClaimOwners(statefulSet, pod, signal);
      failure = await this.#applyPlan(key, statefulSet, planActions(observed), signal);
    }
    if (!semanticDeepEqual(status, statefulSet.status ?? {})) {
      const options = { namespace, subresource: 'status', signal };
      await unlessGone(client.update(statefulSets, { ...statefulSet, status }, options));
    }
    // Thrown only here, so that the status is updated even if pod writes failed.
    if (failure !== undefined) throw failure;
    const live = new Set(claimed.map(({ metadata }) => metadata.labels?.[HASH_LABEL] ?? ''));
    for (const each of [status.currentRevision, status.updateRevision]) live.add(each ?? '');
    await this.#history.truncate(statefulSet, revisions, live, signal);
    const minReadySeconds = statefulSet.spec?.minReadySeconds ?? 0;
    return {
      requeueAfterMs: minReadySeconds === 0 ? undefined : nextAvailableMs(claimed, minReadySeconds, observed.nowMs),
    };
  }

  async #syncClaimOwners(statefulSet: Stored<StatefulSet>, pod: Stored<Pod>, signal: AbortSignal): Promise<void> {
    const { name: podName } = pod.metadata;
    const namespace = namespaceOf(pod);
    for (const name of claimNames(statefulSet, podName).values()) {
      const claim = this.#claims.get(namespace, name);
      const ownerReferences = claim === undefined ? undefined : planClaimOwners(statefulSet, pod, claim);
      if (claim === undefined || ownerReferences === undefined) continue;
      const { uid, resourceVersion } = claim.metadata;
      const patch = { metadata: { uid, resourceVersion, ownerReferences } };
      await unlessGone(this.context.client.patch(persistentVolumeClaims, name, 'merge', patch, { namespace, signal }));
    }
  }

  /** Applies the actions. A refused creation does not stop the deletions, which may free its quota. Resolves with the first error, if any. */
  async #applyPlan(
    key: string,
    statefulSet: Stored<StatefulSet>,
    actions: readonly StatefulSetAction[],
    signal: AbortSignal,
  ): Promise<unknown> {
    if (actions.length === 0) return undefined;
    const creations = actions.filter(({ type }) => type === 'create');
    const deletions = actions.filter((action) => action.type === 'delete').map(({ pod }) => pod.metadata.uid);
    this.#expectations.expect(statefulSet, creations.length, deletions);
    const others = actions.filter(({ type }) => type !== 'create');
    const creationError = await this.#actInBatches(key, statefulSet, creations, signal);
    const otherError = await this.#actInBatches(key, statefulSet, others, signal);
    return creationError ?? otherError;
  }

  async #actInBatches(
    key: string,
    statefulSet: Stored<StatefulSet>,
    actions: readonly StatefulSetAction[],
    signal: AbortSignal,
  ): Promise<unknown> {
    const left = actions.toReversed();
    const { error } = await slowStartBatch(actions.length, async () => {
      const action = left.pop();
      if (action !== undefined) await this.#act(key, statefulSet, action, signal);
    });
    for (const action of left)
      if (action.type === 'create') this.#expectations.creationObserved(key);
      else this.#expectations.deletionObserved(key, action.pod.metadata.uid);
    return error;
  }

  async #act(
    key: string,
    statefulSet: Stored<StatefulSet>,
    action: StatefulSetAction,
    signal: AbortSignal,
  ): Promise<void> {
    switch (action.type) {
      case 'create':
        return await this.#create(key, statefulSet, action.pod, signal);
      case 'delete':
        return await this.#delete(key, statefulSet, action.pod, signal);
      case 'label': {
        const { name, namespace, uid } = action.pod.metadata;
        const patch = { metadata: { uid, labels: action.labels } };
        await unlessGone(this.context.client.patch(pods, name, 'merge', patch, { namespace, signal }));
        return;
      }
      default:
        action satisfies never;
    }
  }

  async #create(key: string, statefulSet: Stored<StatefulSet>, pod: Named<Pod>, signal: AbortSignal): Promise<void> {
    const { client } = this.context;
    const { name } = pod.metadata;
    const set = statefulSet.metadata.name;
    try {
      // A stale PVC is in the way. Its deletion will requeue the StatefulSet.
      if (!(await this.#createClaims(statefulSet, name, signal))) {
        this.#expectations.creationObserved(key);
        return;
      }
      await client.create(pods, pod, { signal });
      const message = `create Pod ${name} in StatefulSet ${set} successful`;
      this.#recorder.event(statefulSet, { type: 'Normal', reason: 'SuccessfulCreate', message });
    } catch (error) {
      this.#expectations.creationObserved(key);
      // An existing pod is from an earlier sync and not cached yet, or has another owner. Its events will requeue the key.
      if (isNamespaceTerminating(error) || isAlreadyExists(error)) return;
      const message = `create Pod ${name} in StatefulSet ${set} failed error: ${messageOf(error)}`;
      this.#recorder.event(statefulSet, { type: 'Warning', reason: 'FailedCreate', message });
      throw error;
    }
  }

  /** Creates the pod's missing PVCs. Returns false if a stale PVC of the same name still exists. */
  async #createClaims(statefulSet: Stored<StatefulSet>, podName: string, signal: AbortSignal): Promise<boolean> {
    for (const claim of claimsFor(statefulSet, podName)) {
      const { name } = claim.metadata;
      const namespace = namespaceOf(claim);
      const present = this.#claims.get(namespace, name);
      if (present !== undefined && isStale(present)) return false;
      if (present !== undefined) continue;
      try {
        await this.context.client.create(persistentVolumeClaims, claim, { signal });
        const message = `create Claim ${name} Pod ${podName} in StatefulSet ${statefulSet.metadata.name} success`;
        this.#recorder.event(statefulSet, { type: 'Normal', reason: 'SuccessfulCreate', message });
      } catch (error) {
        if (!isAlreadyExists(error)) throw error;
      }
    }
    return true;
  }

  async #delete(
    key: string,
    statefulSet: Stored<StatefulSet>,
    { metadata, status }: Stored<Pod>,
    signal: AbortSignal,
  ): Promise<void> {
    const { name, namespace, uid } = metadata;
    const set = statefulSet.metadata.name;
    if (status?.phase === 'Failed') {
      const message = `StatefulSet ${namespace}/${set} is recreating failed Pod ${name}`;
      this.#recorder.event(statefulSet, { type: 'Warning', reason: 'RecreatingFailedPod', message });
    }
    try {
      await this.context.client.delete(pods, name, { namespace, signal, body: { preconditions: { uid } } });
      const message = `delete Pod ${name} in StatefulSet ${set} successful`;
      this.#recorder.event(statefulSet, { type: 'Normal', reason: 'SuccessfulDelete', message });
    } catch (error) {
      this.#expectations.deletionObserved(key, uid);
      if (!isNotFound(error)) throw error;
    }
  }
}

/** The revision named by `status.currentRevision`. Falls back to the update revision, as for a new StatefulSet. */
function currentOf({ status }: Stored<StatefulSet>, { all, update }: HistoryPlan): Named<ControllerRevision> {
  return all.find(({ metadata }) => metadata.name === status?.currentRevision) ?? update;
}
