import { getOrInsert, patchTypes } from '@naru/api';
import { PlainHistogram, registerPlainHistograms, registerPlainValues, type Registry } from '@naru/component';
import type { RequestInfo } from '../request/request-info.ts';

/** Upstream's histogram buckets, in seconds. */
const sliBuckets = [0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60];
const durationBuckets = [0.005, 0.025, ...sliBuckets];

type Labels = Readonly<
  Record<'verb' | 'group' | 'version' | 'resource' | 'subresource' | 'scope' | 'component', string>
>;

/** The labels come from the request's path, which any client chooses. Further combinations count as `otherRequests`. */
export const REQUEST_SERIES_MAX = 10_000;
const otherRequests = { verb: 'OTHER', group: '', version: '', resource: '', subresource: '', scope: '' };

/** The non-resource paths that upstream measures, with their labels. */
const measuredPaths = new Map<string, Pick<Labels, 'subresource' | 'component'>>([
  ...['/healthz', '/livez', '/readyz'].map((path) => [path, { subresource: path, component: '' }] as const),
  ...['api', 'apis'].map((name) => [`/${name}`, { subresource: name, component: 'apiserver' }] as const),
]);

interface MeasuredRequest {
  readonly info: RequestInfo;
  readonly longRunning: boolean;
  /** Whether an extension API server serves the path. */
  readonly isAggregated: boolean;
  readonly contentType: string | undefined;
}

interface Outcome {
  readonly code: number;
  readonly seconds: number;
  /** The part of `seconds` spent in a flow control queue and in admission webhooks. */
  readonly waitSeconds: number;
  readonly dryRun: boolean;
  readonly longRunning: boolean;
}

/** The requests with the same labels. */
export class RequestSeries {
  readonly labels: Labels;
  /** The finished requests, by their `dry_run` label. */
  readonly totals = new Map<string, { readonly byCode: Map<number, number>; readonly durations: PlainHistogram }>();
  readonly sliDurations = new PlainHistogram(sliBuckets);
  readonly terminations = new Map<number, number>();
  /** Undefined until there has been a long-running request. */
  longRunning: number | undefined;

  constructor(labels: Labels) {
    this.labels = labels;
  }

  /** Records that the server gave up on a request: a timeout, overload, or an unavailable extension API server. */
  terminated(code: number): void {
    this.terminations.set(code, (this.terminations.get(code) ?? 0) + 1);
  }

  longRunningChanged(by: 1 | -1): void {
    this.longRunning = (this.longRunning ?? 0) + by;
  }

  /** Long-running requests are excluded from the latency histograms. */
  finished({ code, seconds, waitSeconds, dryRun, longRunning }: Outcome): void {
    if (longRunning) this.longRunningChanged(-1);
    const { component, resource, subresource } = this.labels;
    // An extension API server counts its own requests, and its failures must not use up this server's error budget.
    if (component === 'aggregator') return;
    const key = dryRun ? 'All' : '';
    const total = getOrInsert(this.totals, key, () => ({
      byCode: new Map(),
      durations: new PlainHistogram(durationBuckets),
    }));
    total.byCode.set(code, (total.byCode.get(code) ?? 0) + 1);
    if (longRunning) return;
    total.durations.observe(seconds);
    if (!dryRun && (resource !== '' || subresource !== '')) this.sliDurations.observe(seconds - waitSeconds);
  }
}

/** The metrics of requests, by upstream's names. */
export class RequestMetrics {
  readonly #series = new Map<string, RequestSeries>();

  constructor(registry: Registry) {
    const all = (): RequestSeries[] => [...this.#series.values()];
    const totals = () =>
      all().flatMap((series) =>
        Array.from(series.totals, ([dryRun, total]) => ({ ...total, labels: { ...series.labels, dry_run: dryRun } })),
      );
    const withCodes = (labels: Labels, counts: ReadonlyMap<number, number>) =>
      Array.from(counts, ([code, count]) => [{ ...labels, code }, count] as const);
    registerPlainValues(
      registry,
      { name: 'apiserver_request_total', type: 'counter', help: 'Finished requests.' },
      () => totals().flatMap(({ labels, byCode }) => withCodes(labels, byCode)),
    );
    registerPlainHistograms(
      registry,
      { name: 'apiserver_request_duration_seconds', help: 'Latency of requests that are not long-running.' },
      () => totals().map(({ labels, durations }) => [labels, durations]),
    );
    registerPlainHistograms(
      registry,
      {
        name: 'apiserver_request_sli_duration_seconds',
        help: 'Latency of requests, without the time in flow control queues and admission webhooks.',
      },
      () => all().map(({ labels, sliDurations }) => [labels, sliDurations]),
    );
    registerPlainValues(
      registry,
      {
        name: 'apiserver_request_terminations_total',
        type: 'counter',
        help: 'Requests that timed out, or were refused because of overload or an unavailable extension API server.',
      },
      () => all().flatMap(({ labels, terminations }) => withCodes(labels, terminations)),
    );
    registerPlainValues(
      registry,
      { name: 'apiserver_longrunning_requests', type: 'gauge', help: 'Open watches, streams and proxy requests.' },
      () => all().flatMap(({ labels, longRunning }) => (longRunning === undefined ? [] : [[labels, longRunning]])),
    );
  }

  seriesOf(request: MeasuredRequest): RequestSeries {
    const labels = labelsOf(request);
    const known = this.#series.get(keyOf(labels));
    if (known !== undefined) return known;
    const bounded = this.#series.size < REQUEST_SERIES_MAX ? labels : { ...otherRequests, component: labels.component };
    return getOrInsert(this.#series, keyOf(bounded), () => new RequestSeries(bounded));
  }
}

const keyOf = ({ verb, group, version, resource, subresource, scope, component }: Labels): string =>
  `${verb} ${group}/${version}/${resource}/${subresource} ${scope} ${component}`;

function labelsOf(request: MeasuredRequest): Labels {
  const { info, isAggregated } = request;
  const { group, version, resource, subresource } = info;
  const component = isAggregated ? 'aggregator' : 'apiserver';
  const labels = { verb: verbOf(request), group, version, resource, subresource, scope: scopeOf(info), component };
  return info.isResourceRequest ? labels : { ...labels, ...measuredPaths.get(info.path) };
}

function scopeOf({ isResourceRequest, verb, namespace, name }: RequestInfo): string {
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

function verbOf({ info: { verb }, longRunning, contentType }: MeasuredRequest): string {
  if (longRunning && verb !== 'watch') return 'CONNECT';
  if (verb === 'patch' && contentType === patchTypes.apply) return 'APPLY';
  return methods.get(verb) ?? verb.toUpperCase();
}
