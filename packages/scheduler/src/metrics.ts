import { Counter, exponentialBuckets, Gauge, Histogram, type Registry } from 'prom-client';

type QueueCounts = Readonly<Record<'active' | 'backoff' | 'unschedulable' | 'gated', number>>;

const attemptBuckets = [
  0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1.024, 2.048, 4.096, 8.192, 16.384,
];

/** The scheduler's metrics; names and labels are upstream's. */
export function newSchedulerMetrics(
  registry: Registry,
  sources: {
    readonly queueCounts: () => QueueCounts;
    readonly cacheSizes: () => Readonly<Record<'nodes' | 'pods' | 'assumed_pods', number>>;
  },
) {
  const registers = [registry];
  registerGauge(
    registry,
    { name: 'scheduler_pending_pods', help: 'Number of pending pods, by queue.', label: 'queue' },
    sources.queueCounts,
  );
  registerGauge(
    registry,
    { name: 'scheduler_cache_size', help: 'Nodes, pods and assumed pods in the cache.', label: 'type' },
    sources.cacheSizes,
  );
  return {
    scheduleAttempts: new Counter({
      name: 'scheduler_schedule_attempts_total',
      help: 'Number of scheduling attempts, by result: scheduled, unschedulable, or error for an internal problem.',
      labelNames: ['result', 'profile'],
      registers,
    }),
    attemptDuration: new Histogram({
      name: 'scheduler_scheduling_attempt_duration_seconds',
      help: 'Latency of a scheduling attempt in seconds, from dequeuing the pod to binding or rejecting it.',
      labelNames: ['result', 'profile'],
      buckets: attemptBuckets,
      registers,
    }),
    algorithmDuration: new Histogram({
      name: 'scheduler_scheduling_algorithm_duration_seconds',
      help: 'Latency of the scheduling algorithm in seconds.',
      buckets: attemptBuckets,
      registers,
    }),
    sliDuration: new Histogram({
      name: 'scheduler_pod_scheduling_sli_duration_seconds',
      help: 'End-to-end scheduling latency in seconds, from first queuing a pod to binding it.',
      labelNames: ['attempts'],
      buckets: exponentialBuckets(0.01, 2, 20),
      registers,
    }),
    podAttempts: new Histogram({
      name: 'scheduler_pod_scheduling_attempts',
      help: 'Number of attempts until a pod was scheduled.',
      buckets: [1, 2, 4, 8, 16],
      registers,
    }),
    preemptionAttempts: new Counter({
      name: 'scheduler_preemption_attempts_total',
      help: 'Total preemption attempts in the cluster till now.',
      registers,
    }),
    preemptionVictims: new Histogram({
      name: 'scheduler_preemption_victims',
      help: 'Number of selected preemption victims.',
      buckets: [1, 2, 4, 8, 16, 32, 64],
      registers,
    }),
    queueIncomingPods: new Counter({
      name: 'scheduler_queue_incoming_pods_total',
      help: 'Pods added to the queues, by queue and event.',
      labelNames: ['queue', 'event'],
      registers,
    }),
  };
}

export type SchedulerMetrics = Readonly<ReturnType<typeof newSchedulerMetrics>>;

function registerGauge<L extends string>(
  registry: Registry,
  options: { readonly name: string; readonly help: string; readonly label: L },
  collect: () => Readonly<Record<string, number>>,
): Gauge<L> {
  return new Gauge({
    name: options.name,
    help: options.help,
    labelNames: [options.label],
    registers: [registry],
    collect() {
      for (const [value, count] of Object.entries(collect()))
        this.set({ [options.label]: value } as Record<L, string>, count);
    },
  });
}
