export type * from '@naru/testing-core';
export { ClusterError } from '@naru/testing-core';
export { startCluster } from './start-cluster.ts';
