export type * from './client.ts';
export { newCompactingTransform } from './compacting-transform.ts';
export { connectComponent } from './connect-component.ts';
export { Controller, type ControllerOptions, type ReconcileResult } from './controller.ts';
export { DelegatingAuthenticator, type Caller } from './delegating-authenticator.ts';
export { DelegatingAuthorizer } from './delegating-authorizer.ts';
export { EventRecorder, type EventNote } from './event-recorder.ts';
export { withFailover } from './failover.ts';
export { getByKey } from './get-by-key.ts';
export { Http2Pool, type PooledConnection } from './http2/http2-pool.ts';
export { ignoreErrors } from './ignore-errors.ts';
export type * from './informer.ts';
export { InformerPartitions } from './informer-partitions.ts';
export { InstanceRegistry, type InstanceRegistryOptions } from './instance-registry.ts';
export { newInstanceSlice, updatedSlice } from './instance-slice.ts';
export {
  apiAccessFromFlags,
  apiServersFlag,
  followKubeconfig,
  KubeconfigError,
  kubeconfigFlags,
  loadKubeconfig,
} from './kubeconfig.ts';
export {
  defaultLeaderElection,
  leaderElectionFlags,
  leaderElectionOf,
  type LeaderElectionConfig,
} from './leader-election-config.ts';
export { LeaderElector, newLeaderElectionClient } from './leader-elector.ts';
export { listAll, listPages } from './list-pages.ts';
export { RestClient, type RestClientOptions } from './rest-client.ts';
export { serveSecurely, type SecureServingOptions } from './secure-serving.ts';
export { healthServingOf, secureServingFlags, servingCertificateFlags } from './secure-serving-flags.ts';
export { SelectorCache } from './selector-cache.ts';
export { ServicePublisher } from './service-publisher.ts';
export {
  isUnserved,
  SharedInformer,
  withoutManagedFields,
  type SharedInformerDependencies,
} from './shared-informer.ts';
export { SharedInformerFactory } from './shared-informer-factory.ts';
export { unlessGone } from './unless-gone.ts';
