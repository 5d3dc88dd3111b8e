import {
  apiServices,
  equalJson,
  findCondition,
  formatTime,
  horizontalPodAutoscalers,
  isConditionTrue,
  isConflict,
  keyOf,
  namespaceOf,
  parseLabelSelector,
  parseQuantity,
  pods,
  setCondition,
  splitKey,
  type APIService,
  type HorizontalPodAutoscaler,
  type Pod,
  type Selector,
  type Stored,
} from '@naru/api';
import { unlessGone, type Informer, type ReconcileResult } from '@naru/client';
import { messageOf } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { labelIndex, selectedBy } from '../label-lookup.ts';
import { ScaleClient, type Scale } from '../scale-client.ts';
import { decide, recordScaleEvent, type Condition, type History } from './plan/behavior.ts';
import { MetricError, replicasForMetric, type MetricProposal, type MetricStatus } from './metric-replicas.ts';
import { MetricsReader } from './metrics-reader.ts';

type Status = NonNullable<HorizontalPodAutoscaler['status']>;

/** The result of evaluating an autoscaler. */
interface Outcome {
  /** The replica count to scale to. Undefined leaves the target unchanged. */
  readonly replicas?: number | undefined;
  /** The metrics gave no usable recommendation. */
  readonly isUndecided?: true;
  readonly reason?: string;
  readonly conditions: readonly Condition[];
  readonly metrics?: readonly MetricStatus[];
  readonly history?: History;
}

/** Scales the target of each HorizontalPodAutoscaler according to its metrics. */
export class HorizontalPodAutoscalerController extends KeyedLoop {
  readonly #autoscalers = this.context.informers.informer(horizontalPodAutoscalers);
  readonly #pods = this.context.informers.informer(pods, { indexers: labelIndex });
  /** Only virtual time needs them. */
  readonly #apiServices: Informer<APIService> | undefined;
  readonly #scales = new ScaleClient(this.context.client);
  readonly #metrics = new MetricsReader(this.context.client, this.#scales);
  readonly #recorder = this.context.recorder('horizontal-pod-autoscaler');
  /** Each autoscaler's recommendations and scale events during this leadership term. */
  readonly #histories = new Map<string, History>();
  /** The pod selector that each autoscaler last used. */
  readonly #selectors = new Map<string, Selector>();

  constructor(context: ControllerContext) {
    super(context, {
      name: 'horizontalpodautoscaler',
      workers: context.options.concurrentSyncs.horizontalPodAutoscaler,
    });
    this.#apiServices = context.clock.virtual === undefined ? undefined : context.informers.informer(apiServices);
    this.#autoscalers.addHandlers({
      added: (autoscaler) => this.queue.add(keyOf(autoscaler)),
      updated: (autoscaler, old) => {
        if (!equalJson(autoscaler.spec, old.spec)) this.queue.add(keyOf(autoscaler));
      },
      deleted: (autoscaler) => this.#forget(keyOf(autoscaler)),
    });
  }

  #forget(key: string): void {
    this.#histories.delete(key);
    this.#selectors.delete(key);
  }

  protected override async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const { namespace, name } = splitKey(key);
    const autoscaler = this.#autoscalers.get(namespace, name);
    if (autoscaler?.spec === undefined) {
      // A sync that overlapped the deletion has recorded the autoscaler again.
      this.#forget(key);
      return {};
    }
    const { scaleTargetRef } = autoscaler.spec;
    const target = { ...scaleTargetRef, apiVersion: scaleTargetRef.apiVersion ?? 'v1' };
    let scale: Scale;
    try {
      scale = await this.#scales.get(namespace, target, signal);
    } catch (error) {
      signal.throwIfAborted();
      const why = messageOf(error);
      this.#warn(autoscaler, 'FailedGetScale', why);
      await this.#writeStatus(
        autoscaler,
        { conditions: [unable('FailedGetScale', `get the target's current scale: ${why}`)] },
        signal,
      );
      return this.#requeue();
    }
    const current = scale.spec.replicas ?? 0;
    // Seed the history with the current size, so that the target is not scaled down within the first stabilization window, even
    // if metrics are unavailable at first.
    const known = this.#histories.get(key) ?? {
      recommendations: [{ replicas: current, at: this.context.clock.now() }],
      ups: [],
      downs: [],
    };
    const outcome = await this.#decide(autoscaler, scale, known, signal);
    const conditions = [ableToGet, ...outcome.conditions];
    const { replicas = current, reason = '' } = outcome;
    let isScaled = false;
    if (replicas !== current) {
      try {
        await this.#scales.update(namespace, target, { ...scale, spec: { ...scale.spec, replicas } }, signal);
        isScaled = true;
        conditions.push(scaled(replicas), replicas === 0 ? scaledToZero : notScaledToZero);
        this.#recorder.event(autoscaler, {
          type: 'Normal',
          reason: 'SuccessfulRescale',
          message: `New size: ${replicas}; reason: ${reason}`,
        });
      } catch (error) {
        signal.throwIfAborted();
        // The target changed concurrently, perhaps because it was just created. Retry with backoff.
        if (isConflict(error)) throw error;
        const why = messageOf(error);
        this.#warn(autoscaler, 'FailedRescale', `New size: ${replicas}; reason: ${reason}; error: ${why}`);
        conditions.push(unable('FailedUpdateScale', `update the target scale: ${why}`));
      }
    }
    const nowMs = this.context.clock.now();
    const { history = known } = outcome;
    this.#histories.set(key, isScaled ? recordScaleEvent(history, current, replicas, nowMs) : history);
    // Keep the previous desiredReplicas if the metrics were unusable or scaling failed.
    const desiredReplicas = isScaled || (replicas === current && outcome.isUndecided !== true) ? replicas : undefined;
    const { metrics = [] } = outcome;
    await this.#writeStatus(
      autoscaler,
      { metrics, currentReplicas: current, desiredReplicas, isScaled, conditions },
      signal,
    );
    // Stabilization windows and rate limits need every sample, and a metrics API can change its answer at any time.
    const isSampling = metrics.length > 0 && (outcome.isUndecided !== true || this.#hasMetricsApi());
    return { ...this.#requeue(), ...(isSampling && { requeueKind: undefined }) };
  }

  #hasMetricsApi(): boolean {
    return (this.#apiServices?.list() ?? []).some(
      ({ metadata, status }) =>
        metadata.name.endsWith('.metrics.k8s.io') && findCondition(status?.conditions, 'Available')?.status === 'True',
    );
  }

  #requeue(): ReconcileResult {
    return { requeueAfterMs: this.context.options.podAutoscaler.syncPeriodMs, requeueKind: 'periodic' };
  }

  async #decide(
    autoscaler: HorizontalPodAutoscaler,
    scale: Scale,
    history: History,
    signal: AbortSignal,
  ): Promise<Outcome> {
    const { spec } = autoscaler;
    if (spec === undefined) return { conditions: [] };
    const { minReplicas = 1, maxReplicas, behavior } = spec;
    const current = scale.spec.replicas ?? 0;
    // A target that someone else has scaled to zero is paused.
    if (current === 0 && !isConditionTrue(autoscaler.status?.conditions, 'ScaledToZero')) {
      const message = 'scaling is disabled since the replica count of the target is zero';
      return { conditions: [inactive('ScalingDisabled', message)] };
    }
    if (current > maxReplicas)
      return { replicas: maxReplicas, reason: 'Current number of replicas above Spec.MaxReplicas', conditions: [] };
    if (current > 0 && current < minReplicas)
      return { replicas: minReplicas, reason: 'Current number of replicas below Spec.MinReplicas', conditions: [] };
    const asked = await this.#evaluateMetrics(autoscaler, scale, signal);
    if (asked.proposal === undefined)
      return { isUndecided: true, conditions: [asked.condition], metrics: asked.statuses };
    const { clock, options } = this.context;
    const nowMs = clock.now();
    const { replicas: desiredReplicas, name } = asked.proposal;
    const decision = decide(
      { currentReplicas: current, desiredReplicas, minReplicas, maxReplicas },
      behavior,
      history,
      {
        nowMs,
        downscaleStabilizationMs: options.podAutoscaler.downscaleStabilizationMs,
      },
    );
    return {
      replicas: current === 0 ? Math.max(decision.replicas, minReplicas) : decision.replicas,
      reason:
        desiredReplicas > current
          ? `${name} above target`
          : desiredReplicas < current
            ? 'All metrics below target'
            : '',
      conditions: [asked.condition, ...decision.conditions],
      metrics: asked.statuses,
      history: { ...history, recommendations: decision.recommendations },
    };
  }

  /** Returns the highest replica count that any metric proposes. If a metric fails, scaling down is not proposed. */
  async #evaluateMetrics(
    autoscaler: HorizontalPodAutoscaler,
    scale: Scale,
    signal: AbortSignal,
  ): Promise<{
    readonly proposal?: MetricProposal | undefined;
    readonly condition: Condition;
    readonly statuses: readonly MetricStatus[];
  }> {
    const namespace = namespaceOf(autoscaler);
    const selector = scale.status?.selector ?? '';
    if (selector === '') {
      this.#warn(autoscaler, 'SelectorRequired', 'selector is required');
      return { condition: inactive('InvalidSelector', "the HPA target's scale is missing a selector"), statuses: [] };
    }
    const matching = parseLabelSelector(selector);
    const specReplicas = scale.spec.replicas ?? 0;
    const target = {
      namespace,
      selector,
      specReplicas,
      statusReplicas: scale.status?.replicas ?? 0,
      pods: selectedBy(this.#pods, namespace, matching),
    };
    this.#selectors.set(keyOf(autoscaler), matching);
    const rivals = this.#countedBy(target.pods, namespace);
    if (rivals.length > 1) {
      const names = rivals.map((key) => `{${splitKey(key).name} ${namespace}}`).join(' ');
      const message = `pods by selector ${selector} are controlled by multiple HPAs: [${names}]`;
      this.#warn(autoscaler, 'AmbiguousSelector', message);
      return { condition: inactive('AmbiguousSelector', message), statuses: [] };
    }
    const specs = autoscaler.spec?.metrics ?? [];
    const proposals: MetricProposal[] = [];
    const statuses: MetricStatus[] = [];
    const failures: MetricError[] = [];
    for (const spec of specs) {
      try {
        const found = await replicasForMetric(spec, target, this.#metrics, this.#calculatorOptions(autoscaler), signal);
        proposals.push(found);
        statuses.push(found.status);
      } catch (error) {
        if (!(error instanceof MetricError)) throw error;
        failures.push(error);
        // Add a placeholder, because clients match `status.currentMetrics` to `spec.metrics` by index.
        statuses.push({ type: '' });
        this.#warn(autoscaler, error.reason, error.message);
      }
    }
    const proposal = proposals.reduce<MetricProposal | undefined>(
      (most, each) => (most === undefined || each.replicas > most.replicas ? each : most),
      undefined,
    );
    const [failure] = failures;
    if (failure !== undefined && (proposal === undefined || proposal.replicas < specReplicas)) {
      const message = `invalid metrics (${failures.length} invalid out of ${specs.length}), first error is: ${failure.summary}`;
      this.#warn(autoscaler, 'FailedComputeMetricsReplicas', message);
      const why = `the HPA was unable to compute the replica count: ${failure.message}`;
      return { condition: inactive(failure.reason, why), statuses };
    }
    return { proposal, condition: active(proposal?.name ?? ''), statuses };
  }

  /** Keys of the autoscalers that select any of these pods. More than one would conflict. */
  #countedBy(counted: readonly Stored<Pod>[], namespace: string): readonly string[] {
    return [...this.#selectors]
      .filter(([key, selector]) => {
        if (splitKey(key).namespace !== namespace) return false;
        return counted.some(({ metadata }) => selector.matches(metadata.labels));
      })
      .map(([key]) => key)
      .toSorted();
  }

  #calculatorOptions(autoscaler: HorizontalPodAutoscaler): Parameters<typeof replicasForMetric>[3] {
    const { tolerance, cpuInitializationPeriodMs, initialReadinessDelayMs } = this.context.options.podAutoscaler;
    const { scaleUp, scaleDown } = autoscaler.spec?.behavior ?? {};
    const own = (rules: typeof scaleUp): number =>
      rules?.tolerance === undefined ? tolerance : parseQuantity(rules.tolerance).toNumber();
    return {
      nowMs: this.context.clock.now(),
      tolerance: { scaleUp: own(scaleUp), scaleDown: own(scaleDown) },
      cpuInitializationPeriodMs,
      initialReadinessDelayMs,
    };
  }

  #warn(autoscaler: HorizontalPodAutoscaler, reason: string, message: string): void {
    this.#recorder.event(autoscaler, { type: 'Warning', reason, message });
  }

  async #writeStatus(
    autoscaler: HorizontalPodAutoscaler,
    found: {
      readonly currentReplicas?: number;
      readonly desiredReplicas?: number | undefined;
      readonly isScaled?: boolean;
      readonly metrics?: readonly MetricStatus[];
      readonly conditions: readonly Condition[];
    },
    signal: AbortSignal,
  ): Promise<void> {
    const { status } = autoscaler;
    const now = formatTime(this.context.clock.now());
    const { currentMetrics = [], ...others } = status ?? {};
    const metrics = found.metrics ?? currentMetrics;
    // A stored autoscaler may have no generation until it is edited.
    const { generation } = autoscaler.metadata;
    const observed = generation === undefined ? {} : { observedGeneration: generation };
    const next: Status = {
      ...others,
      ...observed,
      currentReplicas: found.currentReplicas ?? status?.currentReplicas ?? 0,
      desiredReplicas: found.desiredReplicas ?? status?.desiredReplicas ?? 0,
      ...(metrics.length === 0 ? {} : { currentMetrics: [...metrics] }),
      ...(found.isScaled === true ? { lastScaleTime: now } : {}),
      conditions: [
        ...found.conditions.reduce<readonly NonNullable<Status['conditions']>[number][]>(
          (all, condition) => setCondition(all, { ...condition, ...observed }, now),
          status?.conditions ?? [],
        ),
      ],
    };
    if (equalJson(next, autoscaler.status)) return;
    const options = { namespace: autoscaler.metadata.namespace, subresource: 'status', signal };
    const { client } = this.context;
    await unlessGone(client.update(horizontalPodAutoscalers, { ...autoscaler, status: next }, options)).catch(
      async (error: unknown) => {
        // The next sync cannot tell that this one has scaled, and would take a target at zero for a paused one.
        if (found.isScaled !== true || !isConflict(error)) throw error;
        const { name = '', uid } = autoscaler.metadata;
        await unlessGone(
          client.patch(horizontalPodAutoscalers, name, 'merge', { metadata: { uid }, status: next }, options),
        );
      },
    );
  }
}

const condition = (
  type: Condition['type'],
  status: Condition['status'],
  reason: string,
  message: string,
): Condition => ({
  type,
  status,
  reason,
  message,
});
const ableToGet = condition(
  'AbleToScale',
  'True',
  'SucceededGetScale',
  "the HPA controller was able to get the target's current scale",
);
const scaled = (replicas: number): Condition =>
  condition(
    'AbleToScale',
    'True',
    'SucceededRescale',
    `the HPA controller was able to update the target scale to ${replicas}`,
  );
const scaledToZero = condition(
  'ScaledToZero',
  'True',
  'ScaledToZero',
  'the HPA controller scaled the workload to zero',
);
const notScaledToZero = condition(
  'ScaledToZero',
  'False',
  'NotScaledToZero',
  'the HPA controller did not scale the workload to zero',
);
const unable = (reason: string, what: string): Condition =>
  condition('AbleToScale', 'False', reason, `the HPA controller was unable to ${what}`);
const inactive = (reason: string, message: string): Condition => condition('ScalingActive', 'False', reason, message);
const active = (metric: string): Condition =>
  condition(
    'ScalingActive',
    'True',
    'ValidMetricFound',
    `the HPA was able to successfully calculate a replica count from ${metric}`,
  );
