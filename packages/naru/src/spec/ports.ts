/** Ports of one cluster, relative to its port base. Store member I uses `kv + 2 * (I - 1)` for clients and the next for peers. */
export const portOffsets = {
  metricsServer: 0,
  metricsServerHealth: 1,
  ingressHealth: 2,
  apiserver: 3,
  controllerManager: 4,
  scheduler: 5,
  clusterDns: 6,
  clusterDnsHealth: 7,
  ingressHttp: 8,
  ingressHttps: 9,
  kv: 10,
  dashboard: 30,
  monitoring: 31,
  /** API server I serves its own metrics at `apiserverMetrics + I - 1`. There are at most 16. */
  apiserverMetrics: 32,
  /** A portable cluster has one API server, so its kubelet I serves health checks at `kubeletHealth + I - 1`. */
  kubeletHealth: 33,
  last: 47,
} as const;

/** The monitoring port of the machines in a cluster, from the URL of one of its API servers. */
export const monitoringPortOf = (server: string): number =>
  Number(new URL(server).port || 443) - portOffsets.apiserver + portOffsets.monitoring;

export const ANY_ADDRESS = '0.0.0.0';
/** All addresses of both IP families. */
export const ANY_DUAL_STACK_ADDRESS = '::';

/** Clusters whose port bases differ by a multiple of 100 below 6,200 get different blocks of 127.0.0.0/8. */
export const PORTS_PER_CLUSTER = 100;

export const KUBELET_PORT = 10_250;

export const KUBE_PROXY_HEALTH_PORT = 10_256;

export const KUBELET_HEALTH_PORT = 10_248;

export const DNS_PORT = 53;

/** Where a control-plane machine publishes its report, on the monitoring port. */
export const REPORT_PATH = '/machine';
