import { monitorEventLoopDelay } from 'node:perf_hooks';
import { isMainThread } from 'node:worker_threads';
import { collectDefaultMetrics, Gauge, Registry, type Metric } from 'prom-client';
import { TIMER_MS_MAX } from '../time/clock.ts';
import { buildInfo } from '../version.ts';
import { registerPlainValues } from './plain-metrics.ts';

/** The event loop sampling interval. prom-client's default of 10 ms would wake an idle process 100 times a second. */
const SAMPLE_MS = 100;

type Delays = ReturnType<typeof monitorEventLoopDelay>;

const beyondSample = (nanoseconds: number): number => Math.max(0, nanoseconds / 1e9 - SAMPLE_MS / 1000);

/** The delay statistics, in collection order. p99 must stay last, because collecting it resets the histogram. */
const delays: Readonly<Record<string, (histogram: Delays) => number>> = {
  min: ({ min }) => beyondSample(min),
  max: ({ max }) => beyondSample(max),
  mean: ({ mean }) => beyondSample(mean),
  stddev: ({ stddev }) => stddev / 1e9,
  p50: (histogram) => beyondSample(histogram.percentile(50)),
  p90: (histogram) => beyondSample(histogram.percentile(90)),
  p99: (histogram) => beyondSample(histogram.percentile(99)),
};

/** Created once, because prom-client's observers of the event loop and the garbage collector cannot be stopped. */
let processRegistry: Registry | undefined;

/**
 * Registers `kubernetes_build_info` and prom-client's default process metrics, except in a worker thread, whose process belongs to
 * another program. Event loop delay covers the time since the last scrape. Sampling starts at the first scrape, so a process that is
 * never scraped is not woken for it.
 */
export function collectProcessMetrics(register: Registry): void {
  if (!isMainThread) return;
  processRegistry ??= newProcessRegistry();
  for (const metric of processRegistry.getMetricsAsArray()) register.registerMetric(metric as unknown as Metric);
}

function registerBuildInfo(registry: Registry): void {
  const snakeCase = (name: string): string => name.replaceAll(/[A-Z]/gu, '_$&').toLowerCase();
  const labels = Object.fromEntries(Object.entries(buildInfo()).map(([name, value]) => [snakeCase(name), value]));
  const help = 'Always 1; the labels give the Kubernetes version that this build implements.';
  registerPlainValues(registry, { name: 'kubernetes_build_info', type: 'gauge', help }, () => [[labels, 1]]);
}

function newProcessRegistry(): Registry {
  const register = new Registry();
  registerBuildInfo(register);
  // The maximum precision value effectively disables prom-client's own event loop sampling.
  collectDefaultMetrics({ register, eventLoopMonitoringPrecision: TIMER_MS_MAX });
  const histogram = monitorEventLoopDelay({ resolution: SAMPLE_MS });
  for (const [what, read] of Object.entries(delays)) {
    const name = `nodejs_eventloop_lag_${what}_seconds`;
    register.removeSingleMetric(name);
    // oxlint-disable-next-line no-new -- it lives in its registry
    new Gauge({
      name,
      help: `Event loop delay since the last scrape (${what}), in seconds.`,
      registers: [register],
      collect() {
        histogram.enable();
        this.set(histogram.count === 0 ? 0 : read(histogram));
        if (what === 'p99') histogram.reset();
      },
    });
  }
  return register;
}
