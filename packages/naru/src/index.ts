export type * from '@naru/testing';
export { ClusterError } from '@naru/testing';
export { startCluster } from './library/start-cluster.ts';
