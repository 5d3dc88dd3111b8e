import type { PreemptionOptions } from '../framework/framework.ts';
import type { Plugin } from '../framework/plugin.ts';
import { dynamicResources } from './dynamic-resources.ts';
import { imageLocality } from './image-locality.ts';
import { interPodAffinity, type InterPodAffinityOptions } from './inter-pod-affinity.ts';
import { nodeAffinity } from './node-affinity.ts';
import { nodeName } from './node-name.ts';
import { nodePorts } from './node-ports.ts';
import { nodeResourcesBalancedAllocation } from './node-resources-balanced-allocation.ts';
import {
  defaultFitOptions,
  nodeResourcesFit,
  type NodeResourcesFitOptions,
  type UtilizationShapePoint,
} from './node-resources-fit.ts';
import { nodeVolumeLimits } from './node-volume-limits.ts';
import { nodeUnschedulable } from './node-unschedulable.ts';
import { podTopologySpread, systemDefaultConstraints, type PodTopologySpreadOptions } from './pod-topology-spread.ts';
import { taintToleration } from './taint-toleration.ts';
import { volumeBinding } from './volume-binding.ts';
import { volumeRestrictions } from './volume-restrictions.ts';
import { volumeZone } from './volume-zone.ts';
import { nodeDeclaredFeatures } from './node-declared-features.ts';

export interface PluginOptions {
  readonly preemption?: PreemptionOptions;
  readonly volumeBinding?: { readonly bindTimeoutSeconds: number };
  /** How VolumeBinding scores the utilization of a node's storage. */
  readonly storageShape?: readonly UtilizationShapePoint[];
  readonly deviceBindingTimeoutMs?: number;
  readonly addedAffinity?: Parameters<typeof nodeAffinity>[0];
  readonly nodeResourcesFit?: NodeResourcesFitOptions;
  readonly podTopologySpread?: PodTopologySpreadOptions;
  readonly interPodAffinity?: InterPodAffinityOptions;
  /** The resources that NodeResourcesBalancedAllocation balances. */
  readonly balancedResources?: readonly string[];
}

/** All plugins, in the order in which upstream runs them. */
export function defaultPlugins(options: PluginOptions = {}): readonly Plugin[] {
  return [
    nodeUnschedulable,
    nodeName,
    taintToleration,
    nodeAffinity(options.addedAffinity),
    nodePorts,
    nodeResourcesFit(options.nodeResourcesFit ?? defaultFitOptions),
    volumeRestrictions,
    nodeVolumeLimits,
    volumeBinding(options.storageShape),
    volumeZone,
    podTopologySpread(
      options.podTopologySpread ?? { defaultingType: 'System', defaultConstraints: systemDefaultConstraints },
    ),
    interPodAffinity(options.interPodAffinity),
    dynamicResources(options.deviceBindingTimeoutMs),
    nodeResourcesBalancedAllocation(options.balancedResources),
    imageLocality,
    nodeDeclaredFeatures,
  ];
}

/** The default weight of each score plugin. */
export const defaultScoreWeights: Readonly<Record<string, number>> = {
  TaintToleration: 3,
  NodeAffinity: 2,
  PodTopologySpread: 2,
  InterPodAffinity: 2,
  DynamicResources: 2,
  NodeResourcesFit: 1,
  NodeResourcesBalancedAllocation: 1,
  ImageLocality: 1,
  VolumeBinding: 1,
};
