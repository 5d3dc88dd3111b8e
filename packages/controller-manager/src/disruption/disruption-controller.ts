import {
  controllerOf,
  deployments,
  formatTime,
  keyOf,
  labelSelectorFrom,
  parseApiVersion,
  podDisruptionBudgets,
  pods,
  replicaSets,
  replicationControllers,
  semanticDeepEqual,
  splitKey,
  statefulSets,
  type Deployment,
  type KubeObject,
  type OwnerReference,
  type Pod,
  type PodDisruptionBudget,
  type ReplicaSet,
  type ReplicationController,
  type Selector,
  type StatefulSet,
} from '@naru/api';
import { unlessGone, type EventRecorder, type Informer, type ReconcileResult } from '@naru/client';
import { messageOf } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { isPodReady } from '../pod/plan/pod-state.ts';
import { ScaleClient } from '../scale-client.ts';
import { dependsOnScale, planDisruption } from './plan.ts';

interface Scale {
  readonly uid: string;
  readonly replicas: number;
}

type Scaled = Pick<KubeObject, 'metadata'> & { spec?: { replicas?: number } };

/** Maintains the status of PodDisruptionBudgets, which the API server uses to admit evictions. */
export class DisruptionController extends KeyedLoop {
  readonly #budgets: Informer<PodDisruptionBudget>;
  readonly #pods: Informer<Pod>;
  readonly #deployments: Informer<Deployment>;
  readonly #replicaSets: Informer<ReplicaSet>;
  readonly #statefulSets: Informer<StatefulSet>;
  readonly #replicationControllers: Informer<ReplicationController>;
  readonly #scales: ScaleClient;
  readonly #recorder: EventRecorder;

  constructor(context: ControllerContext) {
    super(context, { name: 'disruption' });
    this.#recorder = context.recorder('controllermanager');
    this.#scales = new ScaleClient(context.client);
    this.#budgets = context.informers.informer(podDisruptionBudgets);
    this.#pods = context.informers.informer(pods);
    this.#deployments = context.informers.informer(deployments);
    this.#replicaSets = context.informers.informer(replicaSets);
    this.#statefulSets = context.informers.informer(statefulSets);
    this.#replicationControllers = context.informers.informer(replicationControllers);
    const enqueue = (budget: PodDisruptionBudget): void => this.queue.add(keyOf(budget));
    this.#budgets.addHandlers({ added: enqueue, updated: enqueue });
    const podChanged = (pod: Pod): void => {
      for (const budget of this.#budgets.list(pod.metadata.namespace))
        if (labelSelectorFrom(budget.spec?.selector).matches(pod.metadata.labels)) enqueue(budget);
    };
    this.#pods.addHandlers({
      added: podChanged,
      updated: (pod, old) => {
        if (facts(pod) === facts(old)) return;
        podChanged(pod);
        podChanged(old);
      },
      deleted: podChanged,
    });
    // Scaling a workload changes the expected pod count of its budgets.
    const scaleChanged = (object: Scaled, old: Scaled): void => {
      const { metadata } = object;
      if (object.spec?.replicas === old.spec?.replicas) return;
      for (const budget of this.#budgets.list(metadata.namespace)) enqueue(budget);
    };
    this.#deployments.addHandlers({ updated: scaleChanged });
    this.#statefulSets.addHandlers({ updated: scaleChanged });
    this.#replicaSets.addHandlers({ updated: scaleChanged });
    this.#replicationControllers.addHandlers({ updated: scaleChanged });
  }

  protected override async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const { client, clock } = this.context;
    const { namespace, name } = splitKey(key);
    const budget = this.#budgets.get(namespace, name);
    if (budget === undefined || budget.metadata.deletionTimestamp !== undefined) return {};
    const selector = labelSelectorFrom(budget.spec?.selector);
    const selected = this.#pods.list(namespace).filter(({ metadata }) => selector.matches(metadata.labels));
    if (selected.length === 0)
      this.#recorder.event(budget, { type: 'Normal', reason: 'NoPods', message: 'No matching pods found' });
    const nowMs = clock.now();
    let scale: { readonly expectedScale?: number; readonly problem?: string } = {};
    try {
      if (dependsOnScale(budget)) {
        scale = { expectedScale: await this.#expectedScale(namespace, selected, signal) };
        if (selected.some((pod) => controllerOf(pod) === undefined)) this.#warnOfUnmanagedPods(budget, selector);
      }
    } catch (error) {
      signal.throwIfAborted();
      scale = { problem: messageOf(error) };
      const message = `Failed to calculate the number of expected pods: ${scale.problem}`;
      this.#recorder.event(budget, { type: 'Warning', reason: 'CalculateExpectedPodCountFailed', message });
    }
    const plan = planDisruption({ budget, pods: selected, ...scale, nowMs, now: formatTime(nowMs) });
    if (!semanticDeepEqual(plan.status, budget.status ?? {})) {
      const options = { namespace, subresource: 'status', signal };
      await unlessGone(client.update(podDisruptionBudgets, { ...budget, status: plan.status }, options));
    }
    return { requeueAfterMs: plan.requeueAfterMs };
  }

  #warnOfUnmanagedPods(budget: PodDisruptionBudget, selector: Selector): void {
    const message =
      `Pods selected by this PodDisruptionBudget (selector: ${selector.toString()}) were found to be unmanaged. ` +
      'As a result, the status of the PDB cannot be calculated correctly, which may result in undefined behavior. ' +
      'To account for these pods please set ".spec.minAvailable" field of the PDB to an integer value.';
    this.#recorder.event(budget, { type: 'Warning', reason: 'UnmanagedPods', message });
  }

  /** Sums the desired replicas of the pods' controllers. @throws Error if a controller's scale cannot be found. */
  async #expectedScale(namespace: string, selected: readonly Pod[], signal: AbortSignal): Promise<number> {
    const owners = new Map<string, OwnerReference>();
    for (const pod of selected) {
      // Unmanaged pods do not count, because no controller would replace them.
      const reference = controllerOf(pod);
      if (reference !== undefined) owners.set(reference.uid, reference);
    }
    const scales = new Map<string, number>();
    for (const reference of owners.values()) {
      const scale = await this.#scaleOf(namespace, reference, signal);
      if (scale === undefined)
        throw new Error(`found no controllers for pods of ${reference.kind} "${reference.name}"`);
      scales.set(scale.uid, scale.replicas);
    }
    return scales.values().reduce((sum, replicas) => sum + replicas, 0);
  }

  async #scaleOf(namespace: string, reference: OwnerReference, signal: AbortSignal): Promise<Scale | undefined> {
    const { apiVersion, kind, name, uid } = reference;
    const scale = (object: Scaled | undefined): Scale | undefined =>
      object?.metadata.uid === uid ? { uid, replicas: object.spec?.replicas ?? 1 } : undefined;
    switch (`${parseApiVersion(apiVersion).group}/${kind}`) {
      case 'apps/ReplicaSet': {
        const replicaSet = this.#replicaSets.get(namespace, name);
        const owner = replicaSet === undefined ? undefined : controllerOf(replicaSet);
        // Prefer the owner's scale: a ReplicaSet's own replica count changes during a rollout.
        return owner === undefined ? scale(replicaSet) : await this.#scaleOf(namespace, owner, signal);
      }
      case 'apps/Deployment':
        return scale(this.#deployments.get(namespace, name));
      case 'apps/StatefulSet':
        return scale(this.#statefulSets.get(namespace, name));
      case '/ReplicationController':
        return scale(this.#replicationControllers.get(namespace, name));
      default: {
        const found = await unlessGone(this.#scales.get(namespace, reference, signal));
        return found?.metadata.uid === uid ? { uid, replicas: found.spec.replicas ?? 0 } : undefined;
      }
    }
  }
}

/** Serializes the pod fields that affect a budget's status. */
function facts(pod: Pod): string {
  const { labels, deletionTimestamp, ownerReferences } = pod.metadata;
  return JSON.stringify([labels, deletionTimestamp, ownerReferences, pod.status?.phase, isPodReady(pod)]);
}
