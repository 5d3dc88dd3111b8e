export { selectedControllerNames } from './controllers.ts';
export { controllerManagerFlags } from './flags.ts';
export { NodeCidrs } from './node-ipam/plan.ts';
export { planLabels } from './node-lifecycle/plan/labels.ts';
export { defaultOptions, nodeCidrMaskSizes } from './options.ts';
export { start, type ServerOptions } from './server.ts';
export { TTL_ANNOTATION, ttlSeconds } from './ttl/plan.ts';
