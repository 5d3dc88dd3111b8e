import type { Clock } from '@naru/component';
import { Counter, exponentialBuckets, Histogram, type Registry } from 'prom-client';

/** Names, labels and buckets are upstream's. Without `buckets`, Prometheus' defaults apply. */
const histograms = {
  podStart: {
    name: 'kubelet_pod_start_duration_seconds',
    help: "Time from a pod's arrival at the kubelet until it is running.",
    labelNames: [],
    buckets: [
      0.5, 1, 2, 3, 4, 5, 6, 8, 10, 20, 30, 45, 60, 120, 180, 240, 300, 360, 480, 600, 900, 1200, 1800, 2700, 3600,
    ],
  },
  podSync: {
    name: 'kubelet_pod_worker_duration_seconds',
    help: "Duration of a pod's sync: create for its first, update after a change, terminated for the cleanup, otherwise sync.",
    labelNames: ['operation_type'],
  },
  relist: {
    name: 'kubelet_pleg_relist_duration_seconds',
    help: "Duration of a periodic listing of the runtime's sandboxes or containers.",
    labelNames: [],
  },
  relistInterval: {
    name: 'kubelet_pleg_relist_interval_seconds',
    help: 'Time between the starts of two periodic listings.',
    labelNames: [],
  },
  runtimeOperation: {
    name: 'kubelet_runtime_operations_duration_seconds',
    help: 'Duration of calls to the container runtime.',
    labelNames: ['operation_type'],
    buckets: exponentialBuckets(0.005, 2.5, 14),
  },
  cgroupOperation: {
    name: 'kubelet_cgroup_manager_duration_seconds',
    help: 'Time to create, update or destroy the cgroup of a pod or QoS class.',
    labelNames: ['operation_type'],
  },
  storageOperation: {
    name: 'storage_operation_duration_seconds',
    help: 'Time to mount, unmount or unstage a volume.',
    labelNames: ['migrated', 'operation_name', 'status', 'volume_plugin'],
    buckets: [0.1, 0.25, 0.5, 1, 2.5, 5, 10, 15, 25, 50, 120, 300, 600],
  },
} as const satisfies Record<string, ConstructorParameters<typeof Histogram>[0]>;

const counters = {
  runtimeOperations: {
    name: 'kubelet_runtime_operations_total',
    help: 'Calls to the container runtime.',
    labelNames: ['operation_type'],
  },
  runtimeErrors: {
    name: 'kubelet_runtime_operations_errors_total',
    help: 'Failed calls to the container runtime.',
    labelNames: ['operation_type'],
  },
  evictions: {
    name: 'kubelet_evictions',
    help: 'Pods evicted, by the signal or limit that caused it.',
    labelNames: ['eviction_signal'],
  },
} as const;

type HistogramKey = keyof typeof histograms;
type CounterKey = keyof typeof counters;
type LabelsOf<M extends { readonly labelNames: readonly string[] }> = Record<M['labelNames'][number], string>;

/** The kubelet's counters and histograms. Each is registered at first use, so a node exports only what it measures. */
export class KubeletMetrics {
  readonly #registers: Registry[];
  readonly #clock: Clock;
  readonly #histograms: Partial<Record<HistogramKey, Histogram>> = {};
  readonly #counters: Partial<Record<CounterKey, Counter>> = {};

  constructor(registry: Registry, clock: Clock) {
    this.#registers = [registry];
    this.#clock = clock;
    // A rate includes the first start only if the series was 0 before.
    this.#histogram('podStart');
  }

  count<K extends CounterKey>(key: K, labels: LabelsOf<(typeof counters)[K]>): void {
    (this.#counters[key] ??= new Counter<string>({ ...counters[key], registers: this.#registers })).inc(labels);
  }

  /** @returns a function that records the time since this call */
  startTimer<K extends HistogramKey>(key: K): (labels: LabelsOf<(typeof histograms)[K]>) => void {
    const began = this.#clock.monotonic();
    return (labels) => this.#histogram(key).observe(labels, (this.#clock.monotonic() - began) / 1000);
  }

  #histogram(key: HistogramKey): Histogram {
    return (this.#histograms[key] ??= new Histogram<string>({ ...histograms[key], registers: this.#registers }));
  }
}
