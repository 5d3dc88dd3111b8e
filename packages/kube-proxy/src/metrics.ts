import { Counter, Gauge, Histogram, linearBuckets, type Registry } from 'prom-client';

const buckets = Array.from({ length: 15 }, (_, i) => 0.001 * 2 ** i);

/** kube-proxy's metrics; names are upstream's. */
export function newProxyMetrics(registry: Registry) {
  const registers = [registry];
  return {
    syncDuration: new Histogram({
      name: 'kubeproxy_sync_proxy_rules_duration_seconds',
      help: 'Duration of a proxy rules sync, in seconds.',
      buckets,
      registers,
    }),
    syncTimestamp: new Gauge({
      name: 'kubeproxy_sync_proxy_rules_last_timestamp_seconds',
      help: 'Unix time of the last proxy rules sync.',
      registers,
    }),
    syncFailures: new Counter({
      name: 'kubeproxy_sync_proxy_rules_nftables_sync_failures_total',
      help: 'Number of failed proxy rules syncs.',
      registers,
    }),
    serviceChanges: new Counter({
      name: 'kubeproxy_sync_proxy_rules_service_changes_total',
      help: 'Number of Service changes.',
      registers,
    }),
    endpointChanges: new Counter({
      name: 'kubeproxy_sync_proxy_rules_endpoint_changes_total',
      help: 'Number of EndpointSlice changes.',
      registers,
    }),
    networkProgrammingDuration: new Histogram({
      name: 'kubeproxy_network_programming_duration_seconds',
      help: 'Time from a pod or Service change until this node applied it, in seconds.',
      buckets: [0.25, 0.5, ...linearBuckets(1, 1, 59), ...linearBuckets(60, 5, 12), ...linearBuckets(120, 30, 7)],
      registers,
    }),
  };
}

export type ProxyMetrics = Readonly<ReturnType<typeof newProxyMetrics>>;
