export { checkEndpoint, type EndpointProblem } from './check-endpoint.ts';
export { EtcdClient, type CallOptions, type EtcdClientOptions, type MemberCount } from './client.ts';
export { isResponseTooLarge } from './response-limit.ts';
export { StoreIdentity } from './store-identity.ts';
