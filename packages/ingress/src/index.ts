export { startIngress, type ServerOptions } from './deprecated.ts';
export { start, type IngressOptions, type RunningIngress } from './server.ts';
