import {
  isNotFound,
  labelSelectorFrom,
  parseApiVersion,
  parseQuantity,
  parseTime,
  type LabelSelector,
} from '@naru/api';
import type { Client } from '@naru/client';
import { messageOf } from '@naru/component';
import type { ScaleClient } from '../scale-client.ts';
import type { PodMetric, PodMetrics } from './plan/replica.ts';

interface List<T> {
  readonly items: readonly T[];
}

interface PodMetricsItem {
  readonly metadata: { readonly name: string };
  readonly timestamp: string;
  readonly window: string;
  readonly containers: readonly { readonly name: string; readonly usage: Readonly<Record<string, string>> }[];
}

interface MetricValue {
  readonly describedObject?: { readonly name?: string };
  readonly timestamp: string;
  readonly windowSeconds?: number;
  readonly value: string;
}

interface MetricName {
  readonly name: string;
  readonly selector?: LabelSelector;
}

/** The window assumed for custom metrics that do not report one. */
const CUSTOM_WINDOW_MS = 60_000;

/** Client for the resource, custom and external metrics APIs. Values are in milli-units. */
export class MetricsReader {
  readonly #client: Client;
  readonly #scales: ScaleClient;

  constructor(client: Client, scales: ScaleClient) {
    this.#client = client;
    this.#scales = scales;
  }

  /** Fetches the resource usage of each pod, or of one container in each. */
  async resource(
    { resource, container }: { readonly resource: string; readonly container?: string | undefined },
    { namespace, selector }: { readonly namespace: string; readonly selector: string },
    signal: AbortSignal,
  ): Promise<PodMetrics> {
    const path = `/apis/metrics.k8s.io/v1beta1/namespaces/${namespace}/pods${query({ labelSelector: selector })}`;
    const items = await found(
      `unable to get metrics for resource ${resource}`,
      this.#list<PodMetricsItem>(path, 'resource metrics API', signal),
    );
    return new Map(
      items.flatMap(({ metadata, timestamp, window, containers }): [string, PodMetric][] => {
        const counted = containers.filter(({ name }) => container === undefined || name === container);
        if (counted.length === 0 || counted.some(({ usage }) => usage[resource] === undefined)) return [];
        const value = counted.reduce((sum, { usage }) => sum + parseQuantity(usage[resource] ?? 0).milliValue(), 0);
        return [
          [metadata.name, { value, timestamp: parseTime(timestamp), windowMs: Number.parseFloat(window) * 1000 }],
        ];
      }),
    );
  }

  /** Fetches a custom metric for each selected pod. */
  async pods(
    metric: MetricName,
    { namespace, selector }: { readonly namespace: string; readonly selector: string },
    signal: AbortSignal,
  ): Promise<PodMetrics> {
    const path = `namespaces/${namespace}/pods/*/${encodeURIComponent(metric.name)}`;
    const selectors = { labelSelector: selector, metricLabelSelector: selectorOf(metric) };
    const items = await found(`unable to get metric ${metric.name}`, this.#custom(path, selectors, signal));
    return new Map(
      items.map(({ describedObject, timestamp, windowSeconds, value }) => [
        describedObject?.name ?? '',
        {
          value: parseQuantity(value).milliValue(),
          timestamp: parseTime(timestamp),
          windowMs: windowSeconds === undefined ? CUSTOM_WINDOW_MS : windowSeconds * 1000,
        },
      ]),
    );
  }

  /** Fetches a custom metric of a single object. */
  async object(
    metric: MetricName,
    namespace: string,
    { apiVersion = 'v1', kind, name }: { readonly apiVersion?: string; readonly kind: string; readonly name: string },
    signal: AbortSignal,
  ): Promise<number> {
    const metricName = encodeURIComponent(metric.name);
    let path = `namespaces/${namespace}/metrics/${metricName}`;
    if (kind !== 'Namespace') {
      const resource = await this.#scales.resourceOf(apiVersion, kind, signal);
      const { group } = parseApiVersion(apiVersion);
      path = `namespaces/${namespace}/${group === '' ? resource : `${resource}.${group}`}/${name}/${metricName}`;
    }
    const [item] = await found(
      `unable to get metric ${metric.name} on ${kind} ${namespace}/${name}`,
      this.#custom(path, { metricLabelSelector: selectorOf(metric) }, signal),
    );
    return parseQuantity(item?.value ?? 0).milliValue();
  }

  /** Fetches an external metric and sums all of its series. */
  async external(metric: MetricName, namespace: string, signal: AbortSignal): Promise<number> {
    const path = `/apis/external.metrics.k8s.io/v1beta1/namespaces/${namespace}/${encodeURIComponent(metric.name)}`;
    const items = await found(
      `unable to get external metric ${namespace}/${metric.name}/${selectorAsStruct(metric.selector)}`,
      this.#list<MetricValue>(`${path}${query({ labelSelector: selectorOf(metric) })}`, 'external metrics API', signal),
    );
    return items.reduce((sum, { value }) => sum + parseQuantity(value).milliValue(), 0);
  }

  async #custom(
    path: string,
    selectors: Readonly<Record<string, string>>,
    signal: AbortSignal,
  ): Promise<readonly MetricValue[]> {
    const group = (await this.#client.raw('GET', '/apis/custom.metrics.k8s.io', { signal }).catch((error: unknown) => {
      const why = isNotFound(error) ? 'no custom metrics API (custom.metrics.k8s.io) registered' : messageOf(error);
      throw unavailable('custom metrics API', why, error);
    })) as { readonly preferredVersion?: { readonly groupVersion?: string } };
    const version = group.preferredVersion?.groupVersion ?? 'custom.metrics.k8s.io/v1beta2';
    const url = `/apis/${version}/${path}${query(selectors)}`;
    return await this.#list(url, 'custom metrics API', signal);
  }

  async #list<T>(path: string, what: string, signal: AbortSignal): Promise<readonly T[]> {
    let items: readonly T[];
    try {
      ({ items } = (await this.#client.raw('GET', path, { signal })) as List<T>);
    } catch (error) {
      throw unavailable(what, messageOf(error), error);
    }
    if (items.length === 0) throw new Error(`no metrics returned from ${what}`);
    return items;
  }
}

/** Awaits `asked`. @throws Error whose message is the cause's, prefixed with `what`. */
async function found<T>(what: string, asked: Promise<T>): Promise<T> {
  try {
    return await asked;
  } catch (error) {
    throw new Error(`${what}: ${messageOf(error)}`, { cause: error });
  }
}

function unavailable(what: string, why: string, cause: unknown): Error {
  return new Error(`unable to fetch metrics from ${what}: ${why}`, { cause });
}

/** Formats a selector as Go prints the struct, to match upstream's messages. */
export function selectorAsStruct(selector: LabelSelector | undefined): string {
  if (selector === undefined) return 'nil';
  const { matchLabels = {}, matchExpressions = [] } = selector;
  const labels = Object.entries(matchLabels)
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, value]) => `${key}: ${value},`);
  const expressions = matchExpressions.map(
    ({ key, operator, values = [] }) =>
      `LabelSelectorRequirement{Key:${key},Operator:${operator},Values:[${values.join(' ')}],},`,
  );
  return `&LabelSelector{MatchLabels:map[string]string{${labels.join('')}},MatchExpressions:[]LabelSelectorRequirement{${expressions.join('')}},}`;
}

function selectorOf({ selector }: MetricName): string {
  return selector === undefined ? '' : labelSelectorFrom(selector).toString();
}

function query(parameters: Readonly<Record<string, string>>): string {
  const given = Object.entries(parameters).filter(([, value]) => value !== '');
  return given.length === 0 ? '' : `?${new URLSearchParams(given).toString()}`;
}
