import { namespaceOf } from '@naru/api';
import { Counter, Histogram, Registry } from 'prom-client';
import type { ProbeTarget } from './prober.ts';

const labelNames = ['container', 'namespace', 'pod', 'probe_type'] as const;
type Labels = Record<(typeof labelNames)[number], string>;
const results = { success: 'successful', failure: 'failed' } as const;

/** The series of /metrics/probes. They survive restarts of a container, and end with its pod. */
export class ProbeMetrics {
  readonly registry = new Registry();
  readonly #total = new Counter({
    name: 'prober_probe_total',
    help: 'Number of liveness, readiness and startup probes of a container, by result.',
    labelNames: ['container', 'namespace', 'pod', 'pod_uid', 'probe_type', 'result'],
    registers: [this.registry],
  });
  readonly #duration = new Histogram({
    name: 'prober_probe_duration_seconds',
    help: 'Duration of successful probes in seconds.',
    labelNames,
    registers: [this.registry],
  });
  /** The label sets in use, by pod uid and then by container and probe type. */
  readonly #labels = new Map<string, Map<string, Labels>>();

  /** As upstream, only a successful probe counts toward the durations. */
  record(
    { pod, container }: ProbeTarget,
    probe: { readonly type: string; readonly result: keyof typeof results; readonly seconds: number },
  ): void {
    const { uid, name } = pod.metadata;
    const labels = { container: container.name, namespace: namespaceOf(pod), pod: name, probe_type: probe.type };
    const ofPod = this.#labels.get(uid) ?? new Map<string, Labels>();
    this.#labels.set(uid, ofPod.set(`${container.name}/${probe.type}`, labels));
    // Labels are written in the order of their first use. This one is alphabetical, as upstream's.
    const { probe_type, ...ofContainer } = labels;
    this.#total.inc({ ...ofContainer, pod_uid: uid, probe_type, result: results[probe.result] });
    if (probe.result === 'success') this.#duration.observe(labels, probe.seconds);
  }

  remove(podUid: string): void {
    for (const labels of this.#labels.get(podUid)?.values() ?? []) {
      for (const result of Object.values(results)) this.#total.remove({ ...labels, pod_uid: podUid, result });
      this.#duration.remove(labels);
    }
    this.#labels.delete(podUid);
  }
}
