import { validate, type NamedSchema, type ValueOf } from '@naru/component/configuration';
import { defaultPreemptionOptions } from '../framework/framework.ts';
import type { PluginOptions } from '../plugins/default-plugins.ts';
import type { UtilizationShapePoint } from '../plugins/node-resources-fit.ts';
import { systemDefaultConstraints } from '../plugins/pod-topology-spread.ts';
import { configError } from './config-error.ts';
import {
  balancedAllocationArgs,
  defaultPreemptionArgs,
  interPodAffinityArgs,
  nodeAffinityArgs,
  nodeResourcesFitArgs,
  podTopologySpreadArgs,
  volumeBindingArgs,
  type pluginConfig,
} from './config-schema.ts';

type ArgsReader = (args: unknown, path: string) => PluginOptions;

/** `read` turns validated arguments into the plugins' options. */
function reader<T>(schema: NamedSchema<T>, read: (args: T, path: string) => PluginOptions): ArgsReader {
  return (args, path) => read(validate(schema, args, { source: '--config', at: path }), path);
}

/** The parser of each plugin's arguments, by plugin name. */
const readers: Readonly<Record<string, ArgsReader>> = {
  NodeResourcesFit: reader(nodeResourcesFitArgs, (args, path) => {
    const { scoringStrategy = {}, ignoredResources = [], ignoredResourceGroups = [] } = args;
    const { type: strategy = 'LeastAllocated', resources = [{ name: 'cpu' }, { name: 'memory' }] } = scoringStrategy;
    const points = scoringStrategy.requestedToCapacityRatio?.shape ?? [];
    const shape = points.map(({ utilization = 0, score = 0 }) => ({ utilization, score }));
    if (strategy === 'RequestedToCapacityRatio')
      checkUtilizationShape(shape, `${path}.scoringStrategy.requestedToCapacityRatio.shape`);
    return {
      nodeResourcesFit: {
        strategy,
        shape,
        resources: resources.map(({ name = '', weight = 1 }) => ({ name, weight })),
        ignoredResources,
        ignoredResourceGroups,
      },
    };
  }),
  NodeAffinity: reader(nodeAffinityArgs, (args, path) => {
    const addedAffinity = args.addedAffinity as PluginOptions['addedAffinity'];
    if (addedAffinity === undefined) return {};
    const { requiredDuringSchedulingIgnoredDuringExecution: required } = addedAffinity;
    if (required !== undefined && (required.nodeSelectorTerms ?? []).length === 0)
      throw configError(
        `${path}.addedAffinity.requiredDuringSchedulingIgnoredDuringExecution`,
        'must have at least one node selector term',
      );
    return { addedAffinity };
  }),
  VolumeBinding: reader(volumeBindingArgs, ({ bindTimeoutSeconds = 600 }) => ({
    volumeBinding: { bindTimeoutSeconds },
  })),
  DefaultPreemption: reader(defaultPreemptionArgs, (args, path) => {
    const { minCandidateNodesPercentage, minCandidateNodesAbsolute } = { ...defaultPreemptionOptions, ...args };
    if (minCandidateNodesPercentage === 0 && minCandidateNodesAbsolute === 0)
      throw configError(
        path,
        'minCandidateNodesPercentage and minCandidateNodesAbsolute cannot be zero at the same time',
      );
    return { preemption: { minCandidateNodesPercentage, minCandidateNodesAbsolute } };
  }),
  NodeResourcesBalancedAllocation: reader(balancedAllocationArgs, ({ resources }) =>
    resources === undefined ? {} : { balancedResources: resources.map(({ name = '' }) => name) },
  ),
  InterPodAffinity: reader(
    interPodAffinityArgs,
    ({ hardPodAffinityWeight = 1, ignorePreferredTermsOfExistingPods = false }) => ({
      interPodAffinity: { hardPodAffinityWeight, ignorePreferredTermsOfExistingPods },
    }),
  ),
  PodTopologySpread: reader(podTopologySpreadArgs, ({ defaultingType = 'System', defaultConstraints = [] }, path) => {
    if (defaultingType === 'System' && defaultConstraints.length > 0)
      throw configError(`${path}.defaultConstraints`, 'when .defaultingType is System, must be empty');
    return {
      podTopologySpread: {
        defaultingType,
        defaultConstraints: defaultingType === 'System' ? systemDefaultConstraints : defaultConstraints,
      },
    };
  }),
};

function checkUtilizationShape(shape: readonly UtilizationShapePoint[], path: string): void {
  if (shape.length === 0) throw configError(path, 'at least one point must be specified');
  for (const [i, { utilization, score }] of shape.entries()) {
    if (!(utilization >= 0 && utilization <= 100))
      throw configError(`${path}[${i}].utilization`, 'not in valid range [0, 100]');
    if (!(score >= 0 && score <= 10)) throw configError(`${path}[${i}].score`, 'not in valid range [0, 10]');
    if (i > 0 && utilization <= (shape[i - 1]?.utilization ?? 0))
      throw configError(`${path}[${i}].utilization`, 'utilization values must be sorted in increasing order');
  }
}

/** Converts a profile's pluginConfig to plugin options. @throws UsageError that names the field */
export function readPluginConfig(configs: readonly ValueOf<typeof pluginConfig>[], path: string): PluginOptions {
  let options: PluginOptions = {};
  for (const [i, { name, args = {} }] of configs.entries()) {
    const read = Object.hasOwn(readers, name) ? readers[name] : undefined;
    if (read === undefined)
      throw configError(`${path}[${i}].name`, `plugin ${JSON.stringify(name)} takes no configuration`);
    options = { ...options, ...read(args, `${path}[${i}].args`) };
  }
  return options;
}
