export { describeCluster } from './spec/topology.ts';
export { defaultOptions } from './spec/options.ts';
export type { ClusterOptions } from './spec/options.ts';
export type { ProcessSpec, Topology } from './spec/topology.ts';
export type * from './testing/cluster.ts';
export { ClusterError, type ApiStatus } from './testing/cluster-error.ts';
export { startCluster } from './testing/start-cluster.ts';
