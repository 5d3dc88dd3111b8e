export type { ApiserverConfig, ApiserverStartOptions } from './config.ts';
export { ApiServer, readConfig, type ApiServerOptions } from './deprecated.ts';
export { apiserverFlags, toOptions } from './flags.ts';
export { start, type KubeApiserver } from './server.ts';
export type * from './registry/strategy.ts';
