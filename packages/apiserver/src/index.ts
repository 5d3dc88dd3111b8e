export type { ApiserverConfig, ApiserverStartOptions } from './config.ts';
export { ApiServer, readConfig, type ApiServerOptions } from './deprecated.ts';
export { apiserverFlags, toOptions, warnOfIgnoredSettings } from './flags.ts';
export { isProtobuf, protobufCodec } from './protobuf/protobuf-codec.ts';
export { requestInfoOf, splitUrl, type RequestInfo } from './request/request-info.ts';
export { start, type KubeApiserver } from './server.ts';
export { toStoredJson } from './registry/stored-formats.ts';
export type * from './registry/strategy.ts';
export type { WriteRule } from './storage/write-gate.ts';
