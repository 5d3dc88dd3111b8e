import {
  controllerOf,
  deployments,
  formatTime,
  isAlreadyExists,
  keyOf,
  labelSelectorFrom,
  namespaceOf,
  pods,
  replicaSets,
  type Deployment,
  type Named,
  type Pod,
  type ReplicaSet,
  type Stored,
} from '@naru/api';
import { getByKey, type ReconcileResult } from '@naru/client';
import { messageOf } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { isNamespaceTerminating } from '../namespace/terminating.ts';
import { cachedControllerOf, claim, claimCandidates, controlledBy, controllerIndex } from '../ownership/claim.ts';
import { isPodTerminal } from '../pod/plan/pod-state.ts';
import { deleteByUid, updateStatus } from '../writes.ts';
import { hasProgressDeadline, newCondition, reasons, withCondition } from './plan/conditions.ts';
import { planDeployment, type DeploymentPlan } from './plan.ts';
import { equalIgnoreHash, REVISION } from './plan/revision.ts';

/** Rolls out Deployments by creating, scaling and deleting their ReplicaSets. */
export class DeploymentController extends KeyedLoop {
  readonly #deployments = this.context.informers.informer(deployments);
  readonly #replicaSets = this.context.informers.informer(replicaSets, { indexers: controllerIndex });
  readonly #pods = this.context.informers.informer(pods, { indexers: controllerIndex });
  readonly #recorder = this.context.recorder('deployment-controller');

  constructor(context: ControllerContext) {
    super(context, { name: 'deployment', workers: context.options.concurrentSyncs.deployment });
    const enqueue = (deployment: Stored<Deployment>): void => this.queue.add(keyOf(deployment));
    this.#deployments.addHandlers({ added: enqueue, updated: enqueue, deleted: enqueue });
    this.#replicaSets.addHandlers({
      added: (replicaSet) => this.#replicaSetChanged(replicaSet),
      updated: (replicaSet, old) => {
        if (controllerOf(old)?.uid !== controllerOf(replicaSet)?.uid) this.#enqueueOwner(old);
        this.#replicaSetChanged(replicaSet);
      },
      deleted: (replicaSet) => this.#enqueueOwner(replicaSet),
    });
    this.#pods.addHandlers({
      updated: (pod, old) => {
        if (isPodTerminal(pod) && !isPodTerminal(old)) this.#podTerminated(pod);
      },
      deleted: (pod) => this.#podTerminated(pod),
    });
  }

  #replicaSetChanged(replicaSet: Named<ReplicaSet>): void {
    if (controllerOf(replicaSet) !== undefined) {
      this.#enqueueOwner(replicaSet);
      return;
    }
    for (const deployment of this.#deployments.list(replicaSet.metadata.namespace))
      if (labelSelectorFrom(deployment.spec?.selector).matches(replicaSet.metadata.labels))
        this.queue.add(keyOf(deployment));
  }

  #enqueueOwner(replicaSet: Named<ReplicaSet>): void {
    const owner = cachedControllerOf(replicaSet, this.#deployments);
    if (owner !== undefined) this.queue.add(keyOf(owner));
  }

  /** Enqueues the pod's Deployment if it uses the Recreate strategy, which waits for all old pods to terminate. */
  #podTerminated(pod: Pod): void {
    const reference = controllerOf(pod);
    if (reference?.kind !== replicaSets.kind) return;
    const replicaSet = this.#replicaSets.get(namespaceOf(pod), reference.name);
    const owner = replicaSet === undefined ? undefined : cachedControllerOf(replicaSet, this.#deployments);
    if (owner?.spec?.strategy?.type === 'Recreate') this.queue.add(keyOf(owner));
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const { client, clock } = this.context;
    const deployment = getByKey(this.#deployments, key);
    if (deployment === undefined) return {};
    const selector = labelSelectorFrom(deployment.spec?.selector);
    if (selector.empty) {
      const message = 'This deployment is selecting all pods. A non-empty selector is required.';
      this.#recorder.event(deployment, { type: 'Warning', reason: 'SelectingAll', message });
      return {};
    }
    const claimed = await claim({
      client,
      owner: deployment,
      ownerResource: deployments,
      resource: replicaSets,
      selector,
      candidates: claimCandidates(this.#replicaSets, deployment, selector),
      signal,
    });
    const withRunningPods = new Set(
      claimed
        .filter((each) => controlledBy(this.#pods, each).some((pod) => !isPodTerminal(pod)))
        .map(({ metadata }) => metadata.uid),
    );
    const nowMs = clock.now();
    const plan = planDeployment({ deployment, replicaSets: claimed, withRunningPods, nowMs, now: formatTime(nowMs) });
    await this.#applyPlan(deployment, plan, signal);
    return { requeueAfterMs: plan.requeueAfterMs };
  }

  async #applyPlan(deployment: Stored<Deployment>, plan: DeploymentPlan, signal: AbortSignal): Promise<void> {
    const { client } = this.context;
    const { namespace } = deployment.metadata;
    if (plan.rollback !== undefined) {
      await client.update(deployments, plan.rollback.deployment, { namespace, signal });
      this.#recorder.event(deployment, plan.rollback.event);
    }
    if (plan.create !== undefined && !(await this.#create(deployment, plan.create, signal))) return;
    for (const replicaSet of plan.update) await client.update(replicaSets, replicaSet, { namespace, signal });
    for (const event of plan.events) this.#recorder.event(deployment, { type: 'Normal', ...event });
    for (const replicaSet of plan.remove) await deleteByUid(client, replicaSets, replicaSet, signal);
    const { revision, status } = plan;
    if (revision === undefined && status === undefined) return;
    const { metadata } = deployment;
    const annotations = { ...metadata.annotations, ...(revision === undefined ? {} : { [REVISION]: revision }) };
    // Write the annotation through the status subresource. This saves a request and does not bump the generation.
    const current = { ...deployment, metadata: { ...metadata, annotations } };
    await updateStatus(client, deployments, { ...current, status: status ?? deployment.status ?? {} }, signal);
  }

  /** Creates the ReplicaSet. Returns false if the namespace is terminating, which ends the sync. */
  async #create(deployment: Stored<Deployment>, replicaSet: Named<ReplicaSet>, signal: AbortSignal): Promise<boolean> {
    const { client, clock } = this.context;
    const { namespace, uid } = deployment.metadata;
    try {
      await client.create(replicaSets, replicaSet, { signal });
      return true;
    } catch (error) {
      if (isNamespaceTerminating(error)) return false;
      const status = deployment.status ?? {};
      if (isAlreadyExists(error)) {
        const present = await client.get(replicaSets, replicaSet.metadata.name, { namespace, signal });
        // An earlier sync created this ReplicaSet and the cache is stale. Retry.
        if (controllerOf(present)?.uid === uid && equalIgnoreHash(present.spec?.template, deployment.spec?.template))
          throw error;
        // Hash collision. Incrementing collisionCount gives the next sync a different name.
        const collisionCount = (status.collisionCount ?? 0) + 1;
        await updateStatus(client, deployments, { ...deployment, status: { ...status, collisionCount } }, signal);
        throw error;
      }
      const message = `Failed to create new replica set "${replicaSet.metadata.name}": ${messageOf(error)}`;
      this.#recorder.event(deployment, { type: 'Warning', reason: reasons.failedCreate, message });
      if (hasProgressDeadline(deployment)) {
        const now = formatTime(clock.now());
        const condition = newCondition('Progressing', 'False', reasons.failedCreate, message, now);
        const conditions = withCondition(status.conditions ?? [], condition);
        if (conditions.some((each) => each === condition))
          await updateStatus(client, deployments, { ...deployment, status: { ...status, conditions } }, signal);
      }
      throw error;
    }
  }
}
