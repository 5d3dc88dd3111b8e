export { selectControllers, selectedControllerNames } from './controllers.ts';
export type { ControllerContext, ControlLoop } from './controller-context.ts';
export { controllerManagerFlags } from './flags.ts';
export { NodeCidrs } from './node-ipam/plan.ts';
export { planLabels } from './node-lifecycle/plan/labels.ts';
export { defaultOptions, nodeCidrMaskSizes, type ControllerManagerOptions } from './options.ts';
export { start, type ControllerManager, type ServerOptions } from './server.ts';
export { TTL_ANNOTATION, ttlSeconds } from './ttl/plan.ts';
