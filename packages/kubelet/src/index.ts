export { Kubelet, kubeletVersion, type KubeletOptions } from './kubelet.ts';
export * from './runtime-service.ts';
