export { Kubelet, kubeletVersion, type KubeletOptions } from './kubelet.ts';
export * from './runtime-service.ts';
export { start, type StartOptions } from './server.ts';
