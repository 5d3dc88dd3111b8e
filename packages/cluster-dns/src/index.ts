export { startDns, type ServerOptions } from './deprecated.ts';
export { start, type DnsOptions, type RunningDns } from './server.ts';
