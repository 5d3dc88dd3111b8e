import { Counter, Gauge, Histogram, type Registry } from 'prom-client';
import type { Clock } from '../time/clock.ts';
import { ensureMetric } from './registry.ts';

/** From 10 ns to 10 s. Multiplied step by step, so that the bounds have the same rounding errors as upstream's. */
function durationBuckets(): number[] {
  const bounds = [];
  for (let bound = 1e-8; bounds.length < 10; bound *= 10) bounds.push(bound);
  return bounds;
}

/** A gauge with one series per queue, which is computed when it is scraped. */
class QueueGauge extends Gauge<'name'> {
  readonly readers: Map<string, () => number>;

  constructor(name: string, help: string) {
    const readers = new Map<string, () => number>();
    super({
      name,
      help,
      labelNames: ['name'],
      registers: [],
      collect() {
        for (const [queue, read] of readers) this.set({ name: queue }, read());
      },
    });
    this.readers = readers;
  }
}

interface WorkQueueMetricsOptions {
  readonly registry: Registry;
  /** The `name` label: upstream's name for the queue, if it has one. A later queue of that name continues the series. */
  readonly name: string;
  readonly clock: Clock;
}

/** The `workqueue_*` series of one queue, as in client-go. The queue reports each step of a key. */
export class WorkQueueMetrics {
  readonly #clock: Clock;
  /** When each pending key was first added. This includes keys that were added again during their processing. */
  readonly #addedMs = new Map<unknown, number>();
  readonly #startedMs = new Map<unknown, number>();
  readonly #adds: Counter.Internal;
  readonly #retries: Counter.Internal;
  readonly #queueDuration: Histogram.Internal<'name'>;
  readonly #workDuration: Histogram.Internal<'name'>;

  constructor({ registry, name: queue, clock }: WorkQueueMetricsOptions) {
    this.#clock = clock;
    const labelled = { labelNames: ['name' as const], registers: [] };
    const counter = (name: string, help: string): Counter.Internal => {
      const series = ensureMetric(registry, name, () => new Counter({ name, help, ...labelled })).labels(queue);
      series.inc(0);
      return series;
    };
    const histogram = (name: string, help: string): Histogram.Internal<'name'> =>
      ensureMetric(registry, name, () => new Histogram({ name, help, ...labelled, buckets: durationBuckets() })).labels(
        queue,
      );
    const gauge = (name: string, help: string, read: () => number): void =>
      void ensureMetric(registry, name, () => new QueueGauge(name, help)).readers.set(queue, read);
    const ages = (): number[] => Array.from(this.#startedMs.values(), (ms) => this.#secondsSince(ms));

    this.#adds = counter('workqueue_adds_total', 'Keys added to the queue, not counting those already pending.');
    this.#retries = counter('workqueue_retries_total', 'Requests to add a key after a delay.');
    this.#queueDuration = histogram('workqueue_queue_duration_seconds', 'Time for which a key waited in the queue.');
    this.#workDuration = histogram('workqueue_work_duration_seconds', 'Time that the processing of a key took.');
    gauge('workqueue_depth', 'Keys that are waiting to be processed.', () => this.#addedMs.size);
    gauge('workqueue_unfinished_work_seconds', 'Total time spent so far on the keys in progress.', () =>
      ages().reduce((sum, age) => sum + age, 0),
    );
    gauge('workqueue_longest_running_processor_seconds', 'Time spent so far on the oldest key in progress.', () =>
      Math.max(0, ...ages()),
    );
  }

  added(key: unknown): void {
    if (this.#addedMs.has(key)) return;
    this.#addedMs.set(key, this.#clock.monotonic());
    this.#adds.inc();
  }

  delayed(): void {
    this.#retries.inc();
  }

  started(key: unknown): void {
    const addedMs = this.#addedMs.get(key);
    if (addedMs !== undefined) this.#queueDuration.observe(this.#secondsSince(addedMs));
    this.#addedMs.delete(key);
    this.#startedMs.set(key, this.#clock.monotonic());
  }

  finished(key: unknown): void {
    const startedMs = this.#startedMs.get(key);
    if (startedMs !== undefined) this.#workDuration.observe(this.#secondsSince(startedMs));
    this.#startedMs.delete(key);
  }

  /** The queue has dropped its pending keys. */
  cleared(): void {
    this.#addedMs.clear();
  }

  #secondsSince(ms: number): number {
    return (this.#clock.monotonic() - ms) / 1000;
  }
}
