export { start, type IngressOptions, type RunningIngress } from './server.ts';
