/** Plans the writes for one step of a Deployment's rollout or scaling. */
import {
  deployments,
  derivedName,
  findCondition,
  isDeploymentComplete,
  newControllerRef,
  semanticDeepEqual,
  type Deployment,
  type Named,
  type ReplicaSet,
  type Stored,
} from '@naru/api';
import {
  calculateStatus,
  deadlineRequeueMs,
  hasProgressDeadline,
  newCondition,
  reasons,
  rolloutStatus,
  withCondition,
  type DeploymentStatus,
} from './plan/conditions.ts';
import {
  isRollingUpdate,
  maxSurgeOf,
  maxUnavailableOf,
  newReplicaSetSize,
  replicasOf,
  sizeOf,
  totalOf,
  totalSize,
} from './plan/fenceposts.ts';
import {
  byCreation,
  byRevision,
  findNewReplicaSet,
  HASH_LABEL,
  maxRevision,
  newReplicaSetAnnotations,
  REVISION,
  templateHash,
  withReplicasAnnotations,
} from './plan/revision.ts';
import { planRollback, rollbackRevisionOf, type Rollback } from './plan/rollback.ts';
import { isScalingEvent, planScaling } from './plan/scaling.ts';

interface ObservedDeployment {
  readonly deployment: Stored<Deployment>;
  /** The ReplicaSets that the Deployment controls. */
  readonly replicaSets: readonly Stored<ReplicaSet>[];
  /** UIDs of ReplicaSets with non-terminal pods. The Recreate strategy waits for those pods. */
  readonly withRunningPods: ReadonlySet<string>;
  readonly nowMs: number;
  /** `nowMs` formatted as metav1.Time. */
  readonly now: string;
}

export interface DeploymentPlan {
  /** The ReplicaSet to create before any other write. */
  readonly create: Named<ReplicaSet> | undefined;
  /** ReplicaSets to update, in order. */
  readonly update: readonly Named<ReplicaSet>[];
  /** Events to record, in order. */
  readonly events: readonly { readonly reason: string; readonly message: string }[];
  readonly remove: readonly Stored<ReplicaSet>[];
  /** The new value of the Deployment's revision annotation, if it changes. */
  readonly revision: string | undefined;
  /** Undefined if the status is up to date. */
  readonly status: DeploymentStatus | undefined;
  readonly requeueAfterMs: number | undefined;
  /** Set only if the plan has no other write. */
  readonly rollback?: Rollback;
}

export function planDeployment(observed: ObservedDeployment): DeploymentPlan {
  return new Planner(observed).plan();
}

/** Updates copies of the ReplicaSets, so that each planning step sees the effect of the previous ones. */
class Planner {
  readonly #observed: ObservedDeployment;
  readonly #deployment: Stored<Deployment>;
  #status: DeploymentStatus;
  #create: Named<ReplicaSet> | undefined;
  #new: Named<ReplicaSet> | undefined;
  #old: Stored<ReplicaSet>[];
  readonly #updated = new Set<string>();
  readonly #events: { readonly reason: string; readonly message: string }[] = [];
  readonly #remove: Stored<ReplicaSet>[] = [];
  #revision: string | undefined;
  #rollsOut = false;

  constructor(observed: ObservedDeployment) {
    this.#observed = observed;
    this.#deployment = observed.deployment;
    this.#status = observed.deployment.status ?? {};
    this.#new = findNewReplicaSet(observed.deployment, observed.replicaSets);
    this.#old = observed.replicaSets.filter((each) => each !== this.#new).toSorted(byCreation);
  }

  plan(): DeploymentPlan {
    const { deployment, now } = this.#observed;
    const { spec, metadata } = deployment;
    if (metadata.deletionTimestamp !== undefined) {
      this.#syncRevision();
      this.#status = calculateStatus(deployment, this.#status, this.#all, this.#new, now);
      return this.#result();
    }
    this.#checkPaused();
    this.#syncRevision();
    const rollbackTo = rollbackRevisionOf(deployment);
    if (spec?.paused !== true && rollbackTo !== undefined) return this.#rollBack(rollbackTo);
    if (spec?.paused === true || isScalingEvent(deployment, this.#all)) this.#scale();
    else if (isRollingUpdate(deployment)) this.#rolling();
    else this.#recreate();
    return this.#result();
  }

  get #all(): Named<ReplicaSet>[] {
    return this.#new === undefined ? this.#old : [...this.#old, this.#new];
  }

  #result(): DeploymentPlan {
    const { deployment, nowMs } = this.#observed;
    const changed = !semanticDeepEqual(this.#status, deployment.status ?? {});
    const update = this.#all.filter((each) => each !== this.#create && this.#updated.has(each.metadata.name));
    return {
      create: this.#create,
      update,
      events: this.#events,
      remove: this.#remove,
      revision: this.#revision,
      status: changed ? this.#status : undefined,
      requeueAfterMs: this.#rollsOut ? deadlineRequeueMs(deployment, this.#status, nowMs) : undefined,
    };
  }

  #setCondition(status: 'True' | 'False' | 'Unknown', reason: string, message: string): void {
    const condition = newCondition('Progressing', status, reason, message, this.#observed.now);
    this.#status = { ...this.#status, conditions: withCondition(this.#status.conditions ?? [], condition) };
  }

  /** Sets the Progressing condition on pause and resume. Pausing suspends the progress deadline; resuming restarts it. */
  #checkPaused(): void {
    if (!hasProgressDeadline(this.#deployment)) return;
    const condition = findCondition(this.#status.conditions, 'Progressing');
    if (condition?.reason === reasons.timedOut) return;
    const paused = this.#deployment.spec?.paused === true;
    const noted = condition?.reason === reasons.paused;
    if (paused && !noted) this.#setCondition('Unknown', reasons.paused, 'Deployment is paused');
    else if (!paused && noted) this.#setCondition('Unknown', reasons.resumed, 'Deployment is resumed');
  }

  /** The current template becomes a revision first. Those writes cause the sync that rolls back. */
  #rollBack(revision: bigint): DeploymentPlan {
    if (this.#new === undefined) this.#createNew();
    const plan = this.#result();
    const hasWrites = (plan.create ?? plan.update[0] ?? plan.revision ?? plan.status) !== undefined;
    return hasWrites ? plan : { ...plan, rollback: planRollback(this.#deployment, this.#all, revision) };
  }

  #scale(): void {
    for (const { replicaSet, size } of planScaling(this.#deployment, this.#new, this.#old))
      this.#resize(replicaSet, size);
    // A pending rollback may need any old revision.
    if (this.#deployment.spec?.paused === true && rollbackRevisionOf(this.#deployment) === undefined) this.#cleanUp();
    this.#status = calculateStatus(this.#deployment, this.#status, this.#all, this.#new, this.#observed.now);
  }

  #rolling(): void {
    if (this.#new === undefined) this.#createNew();
    if (!this.#reconcileNew() && !this.#reconcileOld() && isDeploymentComplete(this.#deployment, this.#status))
      this.#cleanUp();
    this.#syncRollout();
  }

  #recreate(): void {
    const active = this.#old.filter((each) => sizeOf(each) > 0);
    for (const each of active) this.#resize(each, 0);
    if (active.length === 0 && !this.#oldPodsRunning()) {
      if (this.#new === undefined) this.#createNew();
      this.#reconcileNew();
      if (isDeploymentComplete(this.#deployment, this.#status)) this.#cleanUp();
    }
    this.#syncRollout();
  }

  #oldPodsRunning(): boolean {
    if (totalOf(this.#old, 'replicas') > 0) return true;
    return this.#old.some(({ metadata }) => this.#observed.withRunningPods.has(metadata.uid));
  }

  #syncRollout(): void {
    const { nowMs, now } = this.#observed;
    this.#rollsOut = true;
    this.#status = rolloutStatus(this.#deployment, this.#status, this.#all, this.#new, { ms: nowMs, now });
  }

  /** Syncs the revision, annotations and minReadySeconds of the new ReplicaSet, if it exists. */
  #syncRevision(): void {
    const found = this.#new;
    if (found === undefined) return;
    const revision = maxRevision(this.#old) + 1n;
    const annotations = newReplicaSetAnnotations(this.#deployment, found.metadata.annotations ?? {}, revision);
    const minReadySeconds = this.#deployment.spec?.minReadySeconds ?? 0;
    const stale = (found.spec?.minReadySeconds ?? 0) !== minReadySeconds;
    if (stale || !semanticDeepEqual(annotations, found.metadata.annotations))
      this.#update(found, annotations, { minReadySeconds });
    this.#setRevision(annotations[REVISION] ?? String(revision));
    const condition = findCondition(this.#status.conditions, 'Progressing');
    // If the status write after the ReplicaSet's creation was lost, the condition still reports the previous rollout as complete.
    // In that case the ReplicaSet already has its revision, whereas a rollback assigns a new one.
    // `kubectl replace` only drops the Deployment's annotation.
    const wasStarted =
      this.#revision !== undefined &&
      this.#revision === found.metadata.annotations?.[REVISION] &&
      this.#deployment.metadata.annotations?.[REVISION] !== undefined;
    const isOutdated = wasStarted && condition?.reason === reasons.newReplicaSetAvailable;
    if (hasProgressDeadline(this.#deployment) && (condition === undefined || isOutdated))
      this.#setCondition('True', reasons.foundNewReplicaSet, `Found new replica set "${found.metadata.name}"`);
  }

  #setRevision(revision: string): void {
    if (this.#deployment.metadata.annotations?.[REVISION] !== revision) this.#revision = revision;
  }

  #createNew(): void {
    const { metadata, spec } = this.#deployment;
    const template = spec?.template ?? {};
    const hash = templateHash(template, this.#status.collisionCount);
    const labels = { ...template.metadata?.labels, [HASH_LABEL]: hash };
    const size = newReplicaSetSize(this.#deployment, this.#old, 0);
    const replicas = replicasOf(this.#deployment);
    const revision = maxRevision(this.#old) + 1n;
    const name = derivedName(metadata.name, `-${hash}`);
    const selector = spec?.selector ?? {};
    const created: Named<ReplicaSet> = {
      apiVersion: 'apps/v1',
      kind: 'ReplicaSet',
      metadata: {
        name,
        ...(metadata.namespace === undefined ? {} : { namespace: metadata.namespace }),
        labels,
        annotations: withReplicasAnnotations(
          newReplicaSetAnnotations(this.#deployment, {}, revision),
          replicas,
          replicas + maxSurgeOf(this.#deployment),
        ),
        ownerReferences: [newControllerRef(this.#deployment, deployments)],
      },
      spec: {
        replicas: size,
        ...(spec?.minReadySeconds === undefined ? {} : { minReadySeconds: spec.minReadySeconds }),
        selector: { ...selector, matchLabels: { ...selector.matchLabels, [HASH_LABEL]: hash } },
        template: { ...template, metadata: { ...template.metadata, labels } },
      },
    };
    this.#create = created;
    this.#new = created;
    if (size > 0) this.#events.push(scaled('up', name, 0, size));
    this.#setRevision(String(revision));
    if (hasProgressDeadline(this.#deployment))
      this.#setCondition('True', reasons.newReplicaSetCreated, `Created new replica set "${name}"`);
  }

  #reconcileNew(): boolean {
    const found = this.#new;
    if (found === undefined) return false;
    const replicas = replicasOf(this.#deployment);
    const size = sizeOf(found);
    if (size === replicas) return false;
    const next = size > replicas ? replicas : newReplicaSetSize(this.#deployment, this.#all, size);
    return next !== size && this.#resize(found, next);
  }

  /** Scales down old ReplicaSets as far as maxUnavailable allows. Unhealthy replicas go first, as they cost no availability. */
  #reconcileOld(): boolean {
    if (totalSize(this.#old) === 0) return false;
    const minAvailable = replicasOf(this.#deployment) - maxUnavailableOf(this.#deployment);
    const newUnavailable = sizeOf(this.#new) - (this.#new?.status?.availableReplicas ?? 0);
    const most = totalSize(this.#all) - minAvailable - newUnavailable;
    if (most <= 0) return false;
    // A ReplicaSet that is scaled to zero may still report available pods, but they are about to be deleted.
    const active = this.#old.filter((each) => sizeOf(each) > 0);
    let left = totalOf(active, 'availableReplicas') + (this.#new?.status?.availableReplicas ?? 0) - minAvailable;
    let scaledDown = 0;
    for (const each of active) {
      if (scaledDown >= most) break;
      const unhealthy = sizeOf(each) - (each.status?.availableReplicas ?? 0);
      // Its status does not reflect the previous step yet.
      if (unhealthy < 0) return false;
      if (unhealthy === 0) continue;
      const count = Math.min(most - scaledDown, unhealthy);
      this.#resize(each, sizeOf(each) - count);
      scaledDown += count;
    }
    for (const each of this.#old) {
      if (left <= 0) break;
      const count = Math.min(sizeOf(each), left);
      if (count === 0) continue;
      this.#resize(each, sizeOf(each) - count);
      left -= count;
      scaledDown += count;
    }
    return scaledDown > 0;
  }

  /** Plans a ReplicaSet's replica count and the matching annotations. Returns true if the count changes. */
  #resize(replicaSet: Named<ReplicaSet>, size: number): boolean {
    const replicas = replicasOf(this.#deployment);
    const annotations = withReplicasAnnotations(
      replicaSet.metadata.annotations ?? {},
      replicas,
      replicas + maxSurgeOf(this.#deployment),
    );
    const oldSize = sizeOf(replicaSet);
    if (size === oldSize && semanticDeepEqual(annotations, replicaSet.metadata.annotations)) return false;
    this.#update(replicaSet, annotations, { replicas: size });
    if (size === oldSize) return false;
    this.#events.push(scaled(size > oldSize ? 'up' : 'down', replicaSet.metadata.name, oldSize, size));
    return true;
  }

  /** Plans new annotations and spec fields for a ReplicaSet, and makes them visible to the following steps. */
  #update(
    target: Named<ReplicaSet>,
    annotations: Record<string, string>,
    fields: { readonly replicas?: number; readonly minReadySeconds?: number },
  ): void {
    const updated = <T extends Named<ReplicaSet>>(replicaSet: T): T => ({
      ...replicaSet,
      metadata: { ...replicaSet.metadata, annotations },
      ...(replicaSet.spec === undefined ? {} : { spec: { ...replicaSet.spec, ...fields } }),
    });
    if (target === this.#new) this.#new = updated(target);
    else this.#old = this.#old.map((each) => (each === target ? updated(each) : each));
    if (target === this.#create) this.#create = this.#new;
    else this.#updated.add(target.metadata.name);
  }

  /** Deletes the oldest ReplicaSets beyond revisionHistoryLimit, provided that they are fully scaled down. */
  #cleanUp(): void {
    const limit = this.#deployment.spec?.revisionHistoryLimit;
    if (limit === undefined || limit === NO_HISTORY_LIMIT) return;
    const alive = this.#old.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
    const excess = alive.toSorted(byRevision).slice(0, Math.max(0, alive.length - limit));
    for (const each of excess) {
      const { status, metadata } = each;
      const settled = (metadata.generation ?? 0) <= (status?.observedGeneration ?? 0);
      if ((status?.replicas ?? 0) === 0 && sizeOf(each) === 0 && settled) this.#remove.push(each);
    }
  }
}

const NO_HISTORY_LIMIT = 2_147_483_647;

function scaled(direction: 'up' | 'down', name: string, from: number, to: number): { reason: string; message: string } {
  return { reason: 'ScalingReplicaSet', message: `Scaled ${direction} replica set ${name} from ${from} to ${to}` };
}
