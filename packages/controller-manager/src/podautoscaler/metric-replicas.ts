import {
  newMilliQuantity,
  parseQuantity,
  type HorizontalPodAutoscaler,
  type Model,
  type Pod,
  type Stored,
} from '@naru/api';
import { messageOf } from '@naru/component';
import { selectorAsStruct, type MetricsReader } from './metrics-reader.ts';
import {
  replicasForAverage,
  replicasForShare,
  replicasForTotal,
  replicasForUtilization,
  type CalculatorOptions,
  type Proposal,
} from './plan/replica.ts';

type Spec = NonNullable<HorizontalPodAutoscaler['spec']>;
type MetricSpec = NonNullable<Spec['metrics']>[number];
export type MetricStatus = NonNullable<NonNullable<HorizontalPodAutoscaler['status']>['currentMetrics']>[number];
type MetricTarget = NonNullable<MetricSpec['resource']>['target'];

/** The current state of the scale target. */
interface Target {
  readonly namespace: string;
  readonly selector: string;
  readonly specReplicas: number;
  readonly statusReplicas: number;
  readonly pods: readonly Stored<Pod>[];
}

/** The replica count that one metric proposes. */
export interface MetricProposal {
  readonly replicas: number;
  readonly name: string;
  readonly status: MetricStatus;
}

/** A metric could not be evaluated. `reason` and `message` go into the event and the condition. */
export class MetricError extends Error {
  override readonly name = 'MetricError';
  readonly reason: string;
  /** The text for the FailedComputeMetricsReplicas event, which covers all metrics. */
  readonly summary: string;

  constructor(reason: string, message: string, options: ErrorOptions & { readonly summary?: string } = {}) {
    super(message, options);
    this.reason = reason;
    this.summary = options.summary ?? message;
  }
}

const milli = (quantity: string | undefined): number => parseQuantity(quantity ?? 0).milliValue();
const quantity = (milliValue: number): string => newMilliQuantity(Math.trunc(milliValue)).toString();
/** Formats a resource amount. Memory uses binary suffixes, as in metrics-server. */
const amountOf = (resource: string, milliValue: number): string =>
  newMilliQuantity(Math.trunc(milliValue), resource === 'memory' ? 'BinarySI' : 'DecimalSI').toString();

/** Fetches a metric and computes its replica proposal. @throws MetricError */
export async function replicasForMetric(
  spec: MetricSpec,
  target: Target,
  reader: MetricsReader,
  options: CalculatorOptions,
  signal: AbortSignal,
): Promise<MetricProposal> {
  /** Wraps failures in a MetricError. `what` names the metric in the summary; `detail` prefixes the cause. */
  const attempt = async (
    reason: string,
    { what, detail = '' }: { readonly what: string; readonly detail?: string },
    make: () => Promise<MetricProposal>,
  ): Promise<MetricProposal> => {
    try {
      return await make();
    } catch (error) {
      signal.throwIfAborted();
      const message = `${detail}${messageOf(error)}`;
      throw new MetricError(reason, message, { cause: error, summary: `failed to get ${what}: ${message}` });
    }
  };
  const { resource, containerResource, pods, object, external } = spec;
  if (resource !== undefined) {
    const { name } = resource;
    const texts = {
      what: `${name} resource metric value`,
      detail: `failed to get ${name} ${targetTypeOf(resource.target)}: `,
    };
    return await attempt('FailedGetResourceMetric', texts, async () => {
      const found = await ofResource(resource, target, reader, options, signal);
      return { ...found, status: { type: 'Resource', resource: { name, current: found.current } } };
    });
  }
  if (containerResource !== undefined) {
    const { name, container } = containerResource;
    const detail = `failed to get ${name} ${targetTypeOf(containerResource.target)}: `;
    const texts = { what: `${container} container metric value`, detail };
    return await attempt('FailedGetContainerResourceMetric', texts, async () => {
      const found = await ofResource(containerResource, target, reader, options, signal);
      const { current } = found;
      return { ...found, status: { type: 'ContainerResource', containerResource: { name, container, current } } };
    });
  }
  if (pods !== undefined)
    return await attempt('FailedGetPodsMetric', { what: 'pods metric value' }, async () => {
      const metrics = await reader.pods(pods.metric, target, signal);
      const average = milli(pods.target.averageValue);
      const input = { currentReplicas: target.specReplicas, pods: target.pods, metrics };
      const { replicas, current } = replicasForAverage(input, { average }, options);
      const status = { metric: pods.metric, current: { averageValue: quantity(current) } };
      return { replicas, name: `pods metric ${pods.metric.name}`, status: { type: 'Pods', pods: status } };
    });
  if (object !== undefined) {
    const { describedObject, metric, target: asked } = object;
    const each = asked.averageValue === undefined ? '' : `: failed to get ${metric.name} object metric`;
    return await attempt('FailedGetObjectMetric', { what: `object metric value${each}` }, async () => {
      const value = await reader.object(metric, target.namespace, describedObject, signal);
      const { replicas, current } = ofValue(value, asked, target, options);
      // Upstream's messages call an object metric with an average value external.
      const name = each === '' ? `${describedObject.kind} metric ${metric.name}` : externalName(metric);
      return { replicas, name, status: { type: 'Object', object: { describedObject, metric, current } } };
    });
  }
  if (external !== undefined) {
    const { metric, target: asked } = external;
    const asWhat =
      asked.averageValue === undefined ? `external metric ${metric.name}` : `${metric.name} external metric`;
    const what = `${metric.name} external metric value: failed to get ${asWhat}`;
    return await attempt('FailedGetExternalMetric', { what }, async () => {
      const value = await reader.external(metric, target.namespace, signal);
      const { replicas, current } = ofValue(value, asked, target, options);
      const name = externalName(metric);
      return { replicas, name, status: { type: 'External', external: { metric, current } } };
    });
  }
  throw new MetricError('InvalidMetricSourceType', `unknown metric source type ${JSON.stringify(spec.type)}`);
}

function targetTypeOf({ averageValue }: MetricTarget): string {
  return averageValue === undefined ? 'utilization' : 'usage';
}

interface ResourceSource {
  readonly name: string;
  readonly container?: string;
  readonly target: MetricTarget;
}

async function ofResource(
  { name: resource, container, target }: ResourceSource,
  scaled: Target,
  reader: MetricsReader,
  options: CalculatorOptions,
  signal: AbortSignal,
): Promise<
  Omit<MetricProposal, 'status'> & { readonly current: { averageUtilization?: number; averageValue: string } }
> {
  const metrics = await reader.resource({ resource, container }, scaled, signal);
  const input = { currentReplicas: scaled.specReplicas, pods: scaled.pods, metrics };
  if (target.averageValue !== undefined) {
    const { replicas, average } = replicasForAverage(input, { average: milli(target.averageValue), resource }, options);
    return { replicas, name: `${resource} resource`, current: { averageValue: amountOf(resource, average) } };
  }
  if (target.averageUtilization === undefined)
    throw new Error('invalid resource metric source: neither a utilization target nor a value target was set');
  const asked = { percent: target.averageUtilization, resource, container };
  const { replicas, current, average } = replicasForUtilization(input, asked, options);
  return {
    replicas,
    name: `${resource} ${container === undefined ? '' : 'container '}resource utilization (percentage of request)`,
    current: { averageUtilization: current, averageValue: amountOf(resource, average) },
  };
}

/** Computes the replicas for an Object or External metric, with either a Value or an AverageValue target. */
function ofValue(
  value: number,
  { averageValue, value: total }: MetricTarget,
  { specReplicas, statusReplicas, pods }: Target,
  options: CalculatorOptions,
): { readonly replicas: number; readonly current: { averageValue?: string; value?: string } } {
  if (averageValue !== undefined) {
    const found: Proposal = replicasForShare(statusReplicas, { value, target: milli(averageValue) }, options);
    return { replicas: found.replicas, current: { averageValue: quantity(found.current) } };
  }
  if (total === undefined) throw new Error('neither a value target nor an average value target was set');
  const input = { currentReplicas: specReplicas, pods };
  const { replicas } = replicasForTotal(input, { value, target: milli(total) }, options);
  return { replicas, current: { value: quantity(value) } };
}

const externalName = ({ name, selector }: Model<'V2MetricIdentifier'>): string =>
  `external metric ${name}(${selectorAsStruct(selector)})`;
