export { start, type DnsOptions, type RunningDns } from './server.ts';
