import { Registry } from 'prom-client';
import { collectProcessMetrics } from './process-metrics.ts';

/** A component's registry, which starts with the metrics of its process. */
export function newProcessRegistry(): Registry {
  const registry = new Registry();
  collectProcessMetrics(registry);
  return registry;
}
