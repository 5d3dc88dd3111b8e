/** The public types of the testing library. */
export type * from './cluster.ts';
export { ClusterError, type ApiStatus } from './cluster-error.ts';
export type * from './operators.ts';
