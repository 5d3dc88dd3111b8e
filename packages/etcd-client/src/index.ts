export { checkEndpoint, type EndpointProblem } from './check-endpoint.ts';
export { EtcdClient, type CallOptions, type EtcdClientOptions, type MemberCount, type WatchOptions } from './client.ts';
export type { EtcdTls } from './endpoints.ts';
export { isResponseTooLarge } from './response-limit.ts';
export type { WatchStream } from './watch-stream.ts';
