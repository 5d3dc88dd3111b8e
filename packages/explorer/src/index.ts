/** The explorer's methods of a cluster, in the caller's thread. */
export { explore, type ConnectedCluster } from './explore/explore.ts';
export { runOperator } from './run-operator.ts';
