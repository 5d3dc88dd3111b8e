export { describeCluster } from './spec/topology.ts';
export { defaultOptions } from './spec/options.ts';
export type { ClusterOptions } from './spec/options.ts';
export type { ProcessSpec } from './spec/process-spec.ts';
export type { Topology } from './spec/topology.ts';
export type * from '@naru/testing';
export { ClusterError } from '@naru/testing';
export { startCluster } from './library/start-cluster.ts';
