export type * from './cluster.ts';
export { ClusterError, type ApiStatus } from './cluster-error.ts';
export type * from './operators.ts';
export { startCluster } from './start-cluster.ts';
