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
  type KubeObject,
  type OwnerReference,
  type Pod,
  type PodDisruptionBudget,
  type Selector,
} from '@naru/api';
import { SelectorCache, unlessGone, type ReconcileResult } from '@naru/client';
import { messageOf } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { labelIndex, selectedBy } from '../label-lookup.ts';
import { ScaleClient } from '../scale-client.ts';
import { updateStatus } from '../writes.ts';
import { dependsOnScale, planDisruption } from './plan.ts';
import { StaleConditionCleaner } from './stale-condition-cleaner.ts';

interface Scale {
  readonly uid: string;
  readonly replicas: number;
}

type Scaled = Pick<KubeObject, 'metadata'> & { spec?: { replicas?: number } };

/** Maintains the status of PodDisruptionBudgets, which the API server uses to admit evictions. */
export class DisruptionController extends KeyedLoop {
  readonly #budgets = this.context.informers.informer(podDisruptionBudgets);
  readonly #pods = this.context.informers.informer(pods, { indexers: labelIndex });
  readonly #deployments = this.context.informers.informer(deployments);
  readonly #replicaSets = this.context.informers.informer(replicaSets);
  readonly #statefulSets = this.context.informers.informer(statefulSets);
  readonly #replicationControllers = this.context.informers.informer(replicationControllers);
  readonly #scales = new ScaleClient(this.context.client);
  readonly #recorder = this.context.recorder('controllermanager');

  constructor(context: ControllerContext) {
    super(context, { name: 'disruption', workers: context.options.concurrentSyncs.disruption });
    this.addLoop(new StaleConditionCleaner(context));
    const enqueue = (budget: PodDisruptionBudget): void => this.queue.add(keyOf(budget));
    this.#budgets.addHandlers({ added: enqueue, updated: enqueue });
    const selectors = new SelectorCache(this.#budgets, ({ spec }) => labelSelectorFrom(spec?.selector));
    const podChanged = (pod: Pod): void => {
      const budgets = selectors.matching(pod);
      for (const { key } of budgets) this.enqueuePaced(key);
      if (budgets.length < 2) return;
      const { namespace, name } = pod.metadata;
      const message = `Pod "${namespace}"/"${name}" matches multiple PodDisruptionBudgets.  Chose "${splitKey(budgets[0]?.key ?? '').name}" arbitrarily.`;
      this.#recorder.event(pod, { type: 'Warning', reason: 'MultiplePodDisruptionBudgets', message });
    };
    this.#pods.addHandlers({
      added: podChanged,
      updated: (pod, old) => {
        // Any update counts, because no event announces a change in the scale of a custom resource.
        podChanged(pod);
        for (const { key } of selectors.matching(old)) this.enqueuePaced(key);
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
    if (budget === undefined) return {};
    const selector = labelSelectorFrom(budget.spec?.selector);
    const selected = selectedBy(this.#pods, namespace, selector);
    this.pace(key, selected.length);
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
    if (!semanticDeepEqual(plan.status, budget.status ?? {}))
      await updateStatus(client, podDisruptionBudgets, { ...budget, status: plan.status }, signal);
    for (const pod of plan.notDeleted) {
      const message = `Pod was expected by PDB ${key} to be deleted but it wasn't`;
      this.#recorder.event(pod, { type: 'Warning', reason: 'NotDeleted', message });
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
    const seen = new Set<string>();
    const scales = new Map<string, number>();
    for (const pod of selected) {
      // Unmanaged pods do not count, because no controller would replace them.
      const reference = controllerOf(pod);
      if (reference === undefined || seen.has(reference.uid)) continue;
      seen.add(reference.uid);
      const scale = this.#cachedScale(namespace, reference) ?? (await this.#liveScale(namespace, reference, signal));
      if (scale === undefined) throw new Error(`found no controllers for pod "${pod.metadata.name}"`);
      scales.set(scale.uid, scale.replicas);
    }
    return scales.values().reduce((sum, replicas) => sum + replicas, 0);
  }

  #cachedScale(namespace: string, { apiVersion, kind, name, uid }: OwnerReference): Scale | undefined {
    const scale = (object: Scaled | undefined): Scale | undefined =>
      object?.metadata.uid === uid ? { uid, replicas: object.spec?.replicas ?? 1 } : undefined;
    switch (`${parseApiVersion(apiVersion).group}/${kind}`) {
      case 'extensions/ReplicaSet':
      case 'apps/ReplicaSet': {
        const replicaSet = this.#replicaSets.get(namespace, name);
        if (replicaSet?.metadata.uid !== uid) return undefined;
        // Prefer the Deployment's scale: a ReplicaSet's own replica count changes during a rollout.
        const owner = controllerOf(replicaSet);
        return (owner?.kind === 'Deployment' ? this.#cachedScale(namespace, owner) : undefined) ?? scale(replicaSet);
      }
      case 'extensions/Deployment':
      case 'apps/Deployment':
        return scale(this.#deployments.get(namespace, name));
      case 'apps/StatefulSet':
        return scale(this.#statefulSets.get(namespace, name));
      case '/ReplicationController':
        return scale(this.#replicationControllers.get(namespace, name));
      default:
        return undefined;
    }
  }

  async #liveScale(namespace: string, reference: OwnerReference, signal: AbortSignal): Promise<Scale | undefined> {
    const found = await unlessGone(this.#scales.get(namespace, reference, signal));
    return found?.metadata.uid === reference.uid
      ? { uid: reference.uid, replicas: found.spec.replicas ?? 0 }
      : undefined;
  }
}
