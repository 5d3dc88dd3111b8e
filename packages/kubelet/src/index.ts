export { ExternalContainer, type ContainerLaunch, type VolumeMountPoint } from './external-container.ts';
export { HollowKubelets } from './hollow-kubelets.ts';
export { hollowNodeOptions } from './hollow-node.ts';
export { HollowNodes, type HollowNode, type HollowNodesOptions } from './hollow-nodes.ts';
export { Kubelet, kubeletVersion, type KubeletOptions } from './kubelet.ts';
export { referencedObjects } from './plan/environment.ts';
export { hollowAnnotations } from './runtime/hollow/hollow-life.ts';
export * from './runtime-service.ts';
export { start, type RunningKubelet, type StartOptions } from './server.ts';
