import { collectProcessMetrics } from '@naru/component';
import { Counter, Gauge, Registry } from 'prom-client';
import { PlainHistogram, registerPlainHistograms } from '../flowcontrol/plain-histogram.ts';
import type { ObjectQuota } from '../registry/object-quota.ts';
import type { RequestInfo } from '../request/request-info.ts';

/** Upstream's histogram buckets, in seconds. */
const durationBuckets = [
  0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60,
];

const requestLabels = ['verb', 'group', 'version', 'resource', 'subresource', 'scope', 'component'] as const;

type ResourceLabels = Pick<RequestInfo, 'group' | 'version' | 'resource'>;

type Labeled = Pick<RequestInfo, 'isResourceRequest' | 'verb' | 'subresource' | 'namespace' | 'name'> & ResourceLabels;

/** The labels come from the request's path, which any client chooses. Further combinations count as `otherRequests`. */
export const REQUEST_SERIES_MAX = 10_000;
const otherRequests: Labeled = {
  isResourceRequest: false,
  verb: 'other',
  group: '',
  version: '',
  resource: '',
  subresource: '',
  namespace: '',
  name: '',
};

/** The finished requests with the same labels. */
interface RequestStats {
  readonly labels: Readonly<Record<string, string>>;
  readonly countsByCode: Map<number, number>;
  readonly durations: PlainHistogram;
}

/** The server's metrics, by upstream's names. */
export class ServerMetrics {
  readonly registry = new Registry();
  /** Plain numbers, because prom-client would hash the labels of each request twice. */
  readonly #requests = new Map<string, RequestStats>();
  readonly #inflight = { mutating: 0, readOnly: 0 };
  readonly #longRunning: Gauge;
  /** Plain numbers, because a Counter would hash its labels for each event and watcher. */
  readonly #watchEvents = new Map<string, { readonly labels: ResourceLabels; count: number }>();

  constructor() {
    const registers = [this.registry];
    collectProcessMetrics(this.registry);
    const requests = this.#requests;
    this.registry.registerMetric(
      new Counter({
        name: 'apiserver_request_total',
        help: 'Counter of apiserver requests broken out for each verb, dry run value, group, version, resource, scope, component, and HTTP response code.',
        labelNames: [...requestLabels, 'code', 'dry_run'],
        registers: [],
        collect(): void {
          this.reset();
          for (const { labels, countsByCode } of requests.values())
            for (const [code, count] of countsByCode) this.inc({ ...labels, code }, count);
        },
      }),
    );
    registerPlainHistograms(
      this.registry,
      {
        name: 'apiserver_request_duration_seconds',
        help: 'Response latency distribution in seconds for each verb, dry run value, group, version, resource, subresource, scope and component.',
      },
      () => [...requests.values()].map(({ labels, durations }) => [labels, durations]),
    );
    const inflight = this.#inflight;
    this.registry.registerMetric(
      new Gauge({
        name: 'apiserver_current_inflight_requests',
        help: 'Maximal number of currently used inflight request limit of this apiserver per request kind in last second.',
        labelNames: ['request_kind'],
        registers: [],
        collect(): void {
          for (const [kind, count] of Object.entries(inflight)) this.set({ request_kind: kind }, count);
        },
      }),
    );
    this.#longRunning = new Gauge({
      name: 'apiserver_longrunning_requests',
      help: 'Gauge of all active long-running apiserver requests broken out by verb, group, version, resource, scope and component. Not all requests are tracked this way.',
      labelNames: [...requestLabels],
      registers,
    });
    const watchEvents = this.#watchEvents;
    this.registry.registerMetric(
      new Counter({
        name: 'apiserver_watch_events_total',
        help: 'Number of object events sent to watch clients.',
        labelNames: ['group', 'version', 'resource'],
        registers: [],
        collect(): void {
          this.reset();
          for (const { labels, count } of watchEvents.values()) this.inc(labels, count);
        },
      }),
    );
  }

  /** Returns a function that counts one event sent to a watcher of the resource. */
  watchEventCounter({ group, version, resource }: ResourceLabels): () => void {
    const key = `${group}/${version}/${resource}`;
    const entry = this.#watchEvents.get(key) ?? { labels: { group, version, resource }, count: 0 };
    this.#watchEvents.set(key, entry);
    return () => {
      entry.count++;
    };
  }

  reportQuota(quota: ObjectQuota): void {
    const gauges = [
      ['naru_object_quota_bytes', 'bytesMax', 'The size that all objects together may have, in memory and on disk.'],
      ['naru_object_quota_used_bytes', 'usedBytes', 'The part of naru_object_quota_bytes that the objects use.'],
    ] as const;
    for (const [name, field, help] of gauges)
      this.registry.registerMetric(
        new Gauge({
          name,
          help,
          labelNames: ['storage'],
          registers: [],
          collect(): void {
            for (const [storage, usage] of Object.entries(quota.usage())) this.set({ storage }, usage[field]);
          },
        }),
      );
  }

  setInflight(kind: 'mutating' | 'readOnly', count: number): void {
    this.#inflight[kind] = count;
  }

  longRunningStarted(info: RequestInfo): void {
    this.#longRunning.inc(labelsOf(info));
  }

  /** Records a finished request. Long-running requests are excluded from the latency histogram. */
  finished(
    info: RequestInfo,
    outcome: {
      readonly code: number;
      readonly seconds: number;
      readonly dryRun: boolean;
      readonly longRunning: boolean;
    },
  ): void {
    const { code, seconds, longRunning } = outcome;
    const stats = this.#statsOf(info, outcome.dryRun ? 'All' : '');
    stats.countsByCode.set(code, (stats.countsByCode.get(code) ?? 0) + 1);
    if (longRunning) this.#longRunning.dec(labelsOf(info));
    else stats.durations.observe(seconds);
  }

  #statsOf(info: Labeled, dryRun: string): RequestStats {
    const { group, version, resource, subresource } = info;
    const key = `${verbOf(info)} ${group}/${version}/${resource}/${subresource} ${scopeOf(info)} ${dryRun}`;
    let stats = this.#requests.get(key);
    if (stats !== undefined) return stats;
    if (this.#requests.size >= REQUEST_SERIES_MAX && info !== otherRequests) return this.#statsOf(otherRequests, '');
    const labels = { ...labelsOf(info), dry_run: dryRun };
    stats = { labels, countsByCode: new Map(), durations: new PlainHistogram(durationBuckets) };
    this.#requests.set(key, stats);
    return stats;
  }
}

function scopeOf({ isResourceRequest, verb, namespace, name }: Labeled): string {
  if (!isResourceRequest) return '';
  if (name !== '' || verb === 'create') return 'resource';
  return namespace === '' ? 'cluster' : 'namespace';
}

/** As upstream, writes are labeled with their HTTP method. */
const methods: ReadonlyMap<string, string> = new Map([
  ['create', 'POST'],
  ['update', 'PUT'],
  ['deletecollection', 'DELETE'],
]);

const verbOf = ({ verb }: Labeled): string => methods.get(verb) ?? verb.toUpperCase();

function labelsOf(info: Labeled): Record<(typeof requestLabels)[number], string> {
  const { group, version, resource, subresource } = info;
  const scope = scopeOf(info);
  return {
    verb: verbOf(info),
    group,
    version,
    resource,
    subresource,
    scope,
    component: 'apiserver',
  };
}
