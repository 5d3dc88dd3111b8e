export { parseNodePortAddresses, type NodePortAddresses } from './node-addresses.ts';
export { start, type ProxyOptions } from './server.ts';
