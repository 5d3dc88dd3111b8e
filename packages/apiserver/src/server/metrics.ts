import { collectProcessMetrics, RestClientMetrics } from '@naru/component';
import { Counter, Gauge, Registry } from 'prom-client';
import type { MemoryBudget } from '../registry/memory-budget.ts';
import type { RequestInfo } from '../request/request-info.ts';
import { CertificateMetrics } from './certificate-metrics.ts';
import { RequestMetrics } from './request-metrics.ts';

type ResourceLabels = Pick<RequestInfo, 'group' | 'version' | 'resource'>;

/** The server's metrics, by upstream's names. */
export class ServerMetrics {
  readonly registry = new Registry();
  readonly requests = new RequestMetrics(this.registry);
  readonly clientCertificates = new CertificateMetrics(this.registry);
  readonly webhookCalls = new RestClientMetrics(this.registry);
  readonly #inflight = { mutating: 0, readOnly: 0 };
  /** Plain numbers, because a Counter would hash its labels for each event and watcher. */
  readonly #watchEvents = new Map<string, { readonly labels: ResourceLabels; count: number }>();

  constructor() {
    collectProcessMetrics(this.registry);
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

  reportMemoryBudget(budget: MemoryBudget): void {
    const gauges = [
      [
        'naru_object_quota_bytes',
        'bytesMax',
        'The memory budget: the size that all objects together may have, in memory and on disk.',
      ],
      ['naru_object_quota_used_bytes', 'usedBytes', 'The part of the memory budget that the objects use.'],
    ] as const;
    for (const [name, field, help] of gauges)
      this.registry.registerMetric(
        new Gauge({
          name,
          help,
          labelNames: ['storage'],
          registers: [],
          collect(): void {
            for (const [storage, usage] of Object.entries(budget.usage())) this.set({ storage }, usage[field]);
          },
        }),
      );
  }

  setInflight(kind: 'mutating' | 'readOnly', count: number): void {
    this.#inflight[kind] = count;
  }
}
