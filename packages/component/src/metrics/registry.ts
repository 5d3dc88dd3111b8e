/** Registries whose metrics have several sources, or sources that are replaced while the process runs. */
import type { Metric, Registry } from 'prom-client';

/** Returns the registry's metric of this name. The first call registers the result of `create`. */
export function ensureMetric<M extends Metric>(registry: Registry, name: string, create: () => M): M {
  const metric = (registry.getSingleMetric(name) as M | undefined) ?? create();
  registry.registerMetric(metric);
  return metric;
}

/** @returns a function that removes the metrics registered after this call, so that their sources can be constructed again */
export function checkpointMetrics(registry: Registry): () => void {
  const names = (): string[] => registry.getMetricsAsArray().map(({ name }) => name);
  const kept = new Set(names());
  return () => {
    for (const name of names()) if (!kept.has(name)) registry.removeSingleMetric(name);
  };
}
