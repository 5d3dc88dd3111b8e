export { checkEndpoint, type EndpointProblem, type EtcdTls } from './check-endpoint.ts';
export { EtcdClient, type CallOptions, type EtcdClientOptions, type MemberCount, type WatchOptions } from './client.ts';
export { isResponseTooLarge } from './response-limit.ts';
export { StoreIdentity } from './store-identity.ts';
export type { WatchStream } from './watch-stream.ts';
