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

/** Registers a metric whose histograms and their labels are read at scrape time. */
export function registerPlainHistograms(
  registry: Registry,
  { name, help }: { readonly name: string; readonly help: string },
  histograms: () => readonly (readonly [Readonly<Record<string, string>>, PlainHistogram])[],
): void {
  const metric = {
    name,
    get: () => ({
      name,
      help,
      type: 'histogram',
      aggregator: 'sum',
      values: histograms().flatMap(([labels, histogram]) => histogramValues(name, labels, histogram)),
    }),
    reset: () => undefined,
  };
  // prom-client's histograms cannot be set to given values, but its registry accepts any object with a `get` method.
  registry.registerMetric(metric as unknown as Gauge);
}

function histogramValues(
  name: string,
  labels: Readonly<Record<string, string>>,
  { buckets, counts, sum, count }: PlainHistogram,
): { readonly metricName: string; readonly labels: Record<string, string | number>; readonly value: number }[] {
  if (count === 0) return [];
  let total = 0;
  return [
    ...buckets.map((le, i) => {
      total += counts[i] ?? 0;
      return { metricName: `${name}_bucket`, labels: { ...labels, le }, value: total };
    }),
    { metricName: `${name}_bucket`, labels: { ...labels, le: '+Inf' }, value: count },
    { metricName: `${name}_sum`, labels: { ...labels }, value: sum },
    { metricName: `${name}_count`, labels: { ...labels }, value: count },
  ];
}
