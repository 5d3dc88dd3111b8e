/** Metrics for hot paths. They are plain numbers that get their labels at scrape time, whereas prom-client hashes labels on each update. */
import type { Gauge, Registry } from 'prom-client';

/** A histogram without labels, which is cheap to update on the request path. */
export class PlainHistogram {
  readonly buckets: readonly number[];
  readonly counts: number[];
  sum = 0;
  count = 0;

  constructor(buckets: readonly number[]) {
    this.buckets = buckets;
    this.counts = buckets.map(() => 0);
  }

  observe(value: number): void {
    this.sum += value;
    this.count++;
    for (let i = 0; i < this.buckets.length; i++) {
      if (value <= (this.buckets[i] ?? 0)) {
        this.counts[i] = (this.counts[i] ?? 0) + 1;
        return;
      }
    }
  }
}

type Labels = Readonly<Record<string, string | number>>;

interface Description {
  readonly name: string;
  readonly help: string;
}

interface Sample {
  readonly metricName?: string;
  readonly labels?: Labels;
  /** prom-client formats these once for all samples that have the same object. */
  readonly sharedLabels?: Labels;
  readonly value: number;
}

/** Registers a counter or gauge whose series are read at scrape time. Their labels must be distinct. */
export function registerPlainValues(
  registry: Registry,
  description: Description & { readonly type: 'counter' | 'gauge' },
  series: () => readonly (readonly [Labels, number])[],
): void {
  register(registry, description, () => series().map(([labels, value]) => ({ labels, value })));
}

/** Registers histograms that are read at scrape time. As in Go's client, one with labels appears at its first observation. */
export function registerPlainHistograms(
  registry: Registry,
  description: Description,
  histograms: () => readonly (readonly [Labels, PlainHistogram])[],
): void {
  register(registry, { ...description, type: 'histogram' }, () =>
    histograms()
      .filter(([labels, { count }]) => count > 0 || Object.keys(labels).length === 0)
      .flatMap(([labels, histogram]) => samplesOf(description.name, labels, histogram)),
  );
}

function register(
  registry: Registry,
  description: Description & { readonly type: string },
  samples: () => Sample[],
): void {
  const metric = {
    name: description.name,
    get: () => ({ ...description, aggregator: 'sum', values: samples() }),
    reset: () => undefined,
  };
  // prom-client's metrics cannot all be set to given values, but its registry accepts any object with a `get` method.
  registry.registerMetric(metric as unknown as Gauge);
}

function samplesOf(name: string, sharedLabels: Labels, { buckets, counts, sum, count }: PlainHistogram): Sample[] {
  let total = 0;
  return [
    ...buckets.map((le, i) => {
      total += counts[i] ?? 0;
      return { metricName: `${name}_bucket`, sharedLabels, labels: { le }, value: total };
    }),
    { metricName: `${name}_bucket`, sharedLabels, labels: { le: '+Inf' }, value: count },
    { metricName: `${name}_sum`, sharedLabels, value: sum },
    { metricName: `${name}_count`, sharedLabels, value: count },
  ];
}
