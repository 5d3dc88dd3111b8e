import {
  isAlreadyExists,
  isBeingDeleted,
  keyOf,
  labelSelectorFrom,
  namespaceOf,
  persistentVolumeClaims,
  semanticDeepEqual,
  splitKey,
  statefulSets,
  type ControllerRevision,
  type Named,
  type PersistentVolumeClaim,
  type StatefulSet,
  type Stored,
} from '@naru/api';
import type { ReconcileResult } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { Expectations } from '../expectations.ts';
import { planTruncation, REVISION_HASH_LABEL, type HistoryPlan } from '../history/plan.ts';
import { RevisionHistory } from '../history/revision-history.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { isNamespaceTerminating } from '../namespace/terminating.ts';
import { OwnedPods } from '../ownership/owned-pods.ts';
import { nextAvailableMs } from '../pod/plan/pod-state.ts';
import { updateStatus } from '../writes.ts';
import { parsePodName, revisionOf } from './plan/identity.ts';
import { planActions, type Batch, type StatefulSetAction } from './plan.ts';
import { planStatus } from './plan/status.ts';
import { StatefulPodControl } from './stateful-pod-control.ts';

/** Manages the pods of StatefulSets, which have stable names, ordered rollout and persistent claims. */
export class StatefulSetController extends KeyedLoop {
  readonly #statefulSets = this.context.informers.informer(statefulSets);
  readonly #claims = this.context.informers.informer(persistentVolumeClaims);
  readonly #owned: OwnedPods<StatefulSet>;
  readonly #history: RevisionHistory<StatefulSet>;
  readonly #expectations = this.disposables.use(new Expectations(this.context.clock, (key) => this.queue.add(key)));
  readonly #podControl: StatefulPodControl;
  /** The resourceVersion that the last status update replaced, by key. */
  readonly #replacedVersions = new Map<string, string | undefined>();

  constructor(context: ControllerContext) {
    super(context, { name: 'statefulset', workers: context.options.concurrentSyncs.statefulSet });
    this.#history = new RevisionHistory(context, {
      owners: this.#statefulSets,
      hashLabel: REVISION_HASH_LABEL,
      releases: false,
      enqueue: (key) => this.queue.add(key),
    });
    this.#podControl = new StatefulPodControl(context.client, context.recorder('statefulset-controller'), this.#claims);
    const enqueue = (statefulSet: Stored<StatefulSet>): void => this.queue.add(keyOf(statefulSet));
    this.#statefulSets.addHandlers({
      added: enqueue,
      updated: enqueue,
      deleted: (statefulSet) => {
        this.#expectations.forget(keyOf(statefulSet));
        this.#replacedVersions.delete(keyOf(statefulSet));
        this.#podControl.forget(statefulSet);
      },
    });
    this.#owned = new OwnedPods(context, {
      owners: this.#statefulSets,
      selectorOf: ({ spec }) => labelSelectorFrom(spec?.selector),
      isMember: (pod, { metadata }) => parsePodName(pod.metadata.name)?.set === metadata.name,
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
    const claimChanged = ({ metadata: { namespace, name } }: Stored<PersistentVolumeClaim>): void => {
      for (const each of this.#statefulSets.list(namespace)) {
        const prefixes = each.spec?.volumeClaimTemplates?.map(
          ({ metadata }) => `${metadata?.name}-${each.metadata.name}-`,
        );
        if (prefixes?.some((prefix) => name.startsWith(prefix)) === true) enqueue(each);
      }
    };
    this.#claims.addHandlers({ added: claimChanged, updated: claimChanged, deleted: claimChanged });
  }

  protected override async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const { client, clock } = this.context;
    const { namespace, name } = splitKey(key);
    const statefulSet = this.#statefulSets.get(namespace, name);
    if (statefulSet === undefined) return {};
    // Wait until the caches reflect the last sync. The status counts too, because it decides the revision of a new pod.
    const { resourceVersion } = statefulSet.metadata;
    if (!this.#expectations.satisfied(statefulSet) || this.#replacedVersions.get(key) === resourceVersion) return {};
    this.#replacedVersions.delete(key);
    if (!this.#podControl.areClaimsCached(statefulSet)) return {};
    const claimed = await this.#owned.claim(statefulSet, signal);
    const revisions = await this.#history.sync(statefulSet, signal);
    const observed = {
      statefulSet,
      pods: claimed,
      claimOf: (claim: string) => this.#claims.get(namespace, claim),
      updateRevision: revisions.update,
      currentRevision: currentOf(statefulSet, revisions),
      nowMs: clock.now(),
    };
    const batches = isBeingDeleted(statefulSet) ? [] : planActions(observed);
    const { done, errors } = await this.#applyPlan(statefulSet, batches, signal);
    const replaced = done.filter((action) => action.type === 'delete' && action.isForUpdate === true);
    const status = planStatus(observed, new Set(replaced.map(({ pod }) => pod)));
    try {
      if (!semanticDeepEqual(status, statefulSet.status ?? {})) {
        const updated = await updateStatus(client, statefulSets, { ...statefulSet, status }, signal);
        if (updated !== undefined && updated.metadata.resourceVersion !== resourceVersion)
          this.#replacedVersions.set(key, resourceVersion);
      }
    } finally {
      const live = new Set([
        ...claimed.map(revisionOf),
        observed.currentRevision.metadata.name,
        revisions.update.metadata.name,
      ]);
      await this.#history.delete(planTruncation(revisions.all, live, statefulSet.spec?.revisionHistoryLimit), signal);
    }
    // A pod of another owner may have the name. It requeues the key when it is deleted, so that needs no retry.
    const failure = errors.find((error) => !isAlreadyExists(error) && !isNamespaceTerminating(error));
    if (failure !== undefined) throw failure;
    const minReadySeconds = statefulSet.spec?.minReadySeconds ?? 0;
    return {
      requeueAfterMs: minReadySeconds === 0 ? undefined : nextAvailableMs(claimed, minReadySeconds, observed.nowMs),
    };
  }

  /** Applies the batches, up to the first that has a failure. */
  async #applyPlan(
    statefulSet: Stored<StatefulSet>,
    batches: readonly Batch[],
    signal: AbortSignal,
  ): Promise<{ readonly done: Batch; readonly errors: readonly unknown[] }> {
    const key = keyOf(statefulSet);
    const actions = batches.flat();
    const deletions = actions.filter((action) => action.type === 'delete').map(({ pod }) => pod.metadata.uid);
    this.#expectations.expect(statefulSet, actions.filter(({ type }) => type === 'create').length, deletions);
    const done = new Set<StatefulSetAction>();
    const errors: unknown[] = [];
    for (const batch of batches) {
      const results = await Promise.allSettled(
        batch.map(async (action) => {
          await this.#podControl.apply(statefulSet, action, signal);
          done.add(action);
        }),
      );
      for (const result of results) if (result.status === 'rejected') errors.push(result.reason);
      if (errors.length > 0) break;
    }
    for (const action of actions.filter((each) => !done.has(each)))
      if (action.type === 'create') this.#expectations.creationObserved(key);
      else if (action.type === 'delete') this.#expectations.deletionObserved(key, action.pod.metadata.uid);
    return { done: [...done], errors };
  }
}

/** The revision named by `status.currentRevision`. Falls back to the update revision, as for a new StatefulSet. */
function currentOf({ status }: Stored<StatefulSet>, { all, update }: HistoryPlan): Named<ControllerRevision> {
  return all.find(({ metadata }) => metadata.name === status?.currentRevision) ?? update;
}
