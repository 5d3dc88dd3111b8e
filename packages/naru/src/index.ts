export { describeCluster, defaultOptions } from './topology.ts';
export type { ClusterOptions, ProcessSpec, Topology } from './topology.ts';
export type * from './testing/cluster.ts';
export { ClusterError, type ApiStatus } from './testing/cluster-error.ts';
export { startCluster } from './testing/start-cluster.ts';
