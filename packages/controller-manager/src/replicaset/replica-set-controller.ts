import {
  controllerOf,
  findCondition,
  formatTime,
  isBeingDeleted,
  keyOf,
  namespaceOf,
  pods,
  type KubeObject,
  type Pod,
  type Stored,
} from '@naru/api';
import { getByKey, type EventRecorder, type Informer } from '@naru/client';
import { messageOf } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { Expectations } from '../expectations.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { labelIndex, selectedBy } from '../label-lookup.ts';
import { controllerIndex } from '../ownership/claim.ts';
import { OwnedPods } from '../ownership/owned-pods.ts';
import { PodControl } from '../pod/pod-control.ts';
import { podFromTemplate } from '../pod/plan/pod-from-template.ts';
import { isPodActive, isPodReady, isPodTerminating } from '../pod/plan/pod-state.ts';
import { updateStatus } from '../writes.ts';
import {
  availabilityRequeueMs,
  batchDelayMs,
  planReplicas,
  planStatus,
  type ReplicaFailure,
  type ReplicaOwnerView,
} from './plan.ts';
import type { ReplicaKind } from './replica-kind.ts';

/** Maintains the desired number of pods for each ReplicaSet or ReplicationController. */
export class ReplicaSetController<T extends KubeObject> extends KeyedLoop {
  readonly #kind: ReplicaKind<T>;
  readonly #owners: Informer<T>;
  readonly #owned: OwnedPods<T>;
  readonly #expectations = this.disposables.use(new Expectations(this.context.clock, (key) => this.queue.add(key)));
  readonly #podControl: PodControl;
  /** The number of pods that have become ready since each owner's last sync. */
  readonly #newlyReady = new Map<string, number>();

  constructor(context: ControllerContext, kind: ReplicaKind<T>, workers: number) {
    super(context, { name: kind.resource.singular === 'replicaset' ? 'replicaset' : 'replicationmanager', workers });
    this.#kind = kind;
    const recorder: EventRecorder = context.recorder(kind.component);
    this.#podControl = new PodControl(context.client, recorder, this.#expectations);
    this.#owners = context.informers.informer(kind.resource, { indexers: controllerIndex });
    this.#owners.addHandlers({
      added: (owner) => this.queue.add(keyOf(owner)),
      updated: (owner) => this.#enqueueBatched(keyOf(owner)),
      deleted: (owner) => this.#expectations.forget(keyOf(owner)),
    });
    this.#owned = new OwnedPods(context, {
      owners: this.#owners,
      selectorOf: (owner) => kind.view(owner).selector,
      expectations: this.#expectations,
      enqueue: (key) => this.#enqueueBatched(key),
    });
    context.informers.informer(pods, { indexers: labelIndex }).addHandlers({
      updated: (pod, old) => {
        const owner = isPodReady(pod) && !isPodReady(old) ? this.#owned.ownerOf(pod) : undefined;
        if (owner === undefined) return;
        const key = keyOf(owner);
        this.#newlyReady.set(key, (this.#newlyReady.get(key) ?? 0) + 1);
        this.#enqueueBatched(key);
      },
      deleted: (pod) => this.#retrySiblings(pod),
    });
  }

  /**
   * In a full cluster, a rollout's new pod is refused until an old one is gone. Each event of the new ReplicaSet's own pods
   * fails again meanwhile and doubles its backoff, which can reach minutes within a second.
   */
  #retrySiblings(removed: Stored<Pod>): void {
    const owner = this.#owned.ownerOf(removed);
    if (owner === undefined) return;
    for (const sibling of this.#withSiblings(owner))
      if (findCondition(this.#kind.view(sibling).status.conditions, 'ReplicaFailure') !== undefined)
        this.queue.add(keyOf(sibling));
  }

  /** All owners with this one's controller, such as a Deployment's old and new ReplicaSets. None if it has no controller. */
  #withSiblings(owner: Stored<T>): readonly Stored<T>[] {
    const uid = controllerOf(owner)?.uid;
    return uid === undefined ? [] : this.#owners.byIndex('controller', uid);
  }

  #enqueueBatched(key: string): void {
    const owner = getByKey(this.#owners, key);
    const delayMs = owner === undefined ? 0 : batchDelayMs(this.#kind.view(owner), this.#newlyReady.get(key));
    if (delayMs === 0) this.queue.add(key);
    else this.queue.addAfter(key, delayMs, 'retry');
  }

  protected override async reconcile(key: string, signal: AbortSignal): Promise<void> {
    this.#newlyReady.delete(key);
    const owner = getByKey(this.#owners, key);
    if (owner === undefined) return;
    const satisfied = this.#expectations.satisfied(owner);
    const view = this.#kind.view(owner);
    const active = await this.#owned.claim(owner, signal, isPodActive);
    let failure: ReplicaFailure | undefined;
    if (satisfied && !isBeingDeleted(owner)) failure = await this.#manageReplicas(key, owner, view, active, signal);
    const terminating = this.#kind.countsTerminating
      ? this.#owned.of(owner).filter((pod) => isPodTerminating(pod) && view.selector.matches(pod.metadata.labels))
          .length
      : undefined;
    const nowMs = this.context.clock.now();
    // This holds even if the sync fails: the retry of a lasting failure, such as an exceeded quota, can be minutes away.
    const availableInMs = availabilityRequeueMs(view, active, nowMs);
    if (availableInMs !== undefined) this.queue.addAfter(key, availableInMs);
    const status = planStatus(view, { active, terminating }, failure, { ms: nowMs, time: formatTime(nowMs) });
    const updated = { ...owner, status: { replicas: 0, ...status } };
    if (status !== view.status) await updateStatus(this.context.client, this.#kind.resource, updated, signal);
    if (failure !== undefined) throw failure.error;
  }

  async #manageReplicas(
    key: string,
    owner: Stored<T>,
    view: ReplicaOwnerView,
    active: readonly Stored<Pod>[],
    signal: AbortSignal,
  ): Promise<ReplicaFailure | undefined> {
    const related = (): ReadonlyMap<string, number> => this.#relatedByNode(owner);
    const plan = planReplicas(view, active, related, this.context.clock.now());
    switch (plan.type) {
      case 'none':
        return undefined;
      case 'create': {
        const pod = podFromTemplate(view.template, owner, this.#kind.resource);
        this.#podControl.expect(owner, { create: plan.count, remove: [] });
        const wanted = Array.from({ length: plan.count }, () => pod);
        const { error } = await this.#podControl.create(owner, key, wanted, signal);
        return error === undefined ? undefined : { reason: 'FailedCreate', message: messageOf(error), error };
      }
      case 'delete': {
        this.#podControl.expect(owner, { create: 0, remove: plan.pods });
        const { error } = await this.#podControl.delete(owner, key, plan.pods, signal);
        if (error === undefined) return undefined;
        return { reason: 'FailedDelete', message: `unable to delete pods: ${messageOf(error)}`, error };
      }
      default:
        return plan satisfies never;
    }
  }

  /** Counts, per node, the active pods that this owner and its siblings select. */
  #relatedByNode(owner: Stored<T>): ReadonlyMap<string, number> {
    const related = new Set(
      this.#withSiblings(owner).flatMap((sibling) =>
        selectedBy(this.#owned.informer, namespaceOf(sibling), this.#kind.view(sibling).selector).filter(isPodActive),
      ),
    );
    const counts = new Map<string, number>();
    for (const { spec } of related) counts.set(spec?.nodeName ?? '', (counts.get(spec?.nodeName ?? '') ?? 0) + 1);
    return counts;
  }
}
