import { Gauge, type Registry } from 'prom-client';
import { ensureMetric } from './registry.ts';

/** The `leader_election_master_status` series of one Lease. It starts at 0. */
export function leaderStatus(registry: Registry, lease: string): { set(value: 0 | 1): void } {
  const name = 'leader_election_master_status';
  const help = 'Whether this process holds the Lease in the name label: 1 for the leader, 0 for a standby.';
  const gauge = ensureMetric(registry, name, () => new Gauge({ name, help, labelNames: ['name'], registers: [] }));
  const series = gauge.labels(lease);
  series.set(0);
  return series;
}
