import { isQualifiedName } from '@naru/api';
import { parseDuration } from '@naru/component';
import { validate, type NamedSchema, type ValueOf } from '@naru/component/configuration';
import { defaultPreemptionOptions } from '../framework/framework.ts';
import type { PluginOptions } from '../plugins/default-plugins.ts';
import { defaultFitOptions, type UtilizationShapePoint } from '../plugins/node-resources-fit.ts';
import { systemDefaultConstraints } from '../plugins/pod-topology-spread.ts';
import { readAddedAffinity } from './added-affinity.ts';
import { checkField, checkUnique, configError, notPortable, type Warn } from './config-error.ts';
import {
  balancedAllocationArgs,
  defaultPreemptionArgs,
  dynamicResourcesArgs,
  interPodAffinityArgs,
  nodeAffinityArgs,
  nodeResourcesFitArgs,
  podTopologySpreadArgs,
  volumeBindingArgs,
  type pluginConfig,
} from './config-schema.ts';

export const API_VERSION = 'kubescheduler.config.k8s.io/v1';

interface ArgsReader {
  readonly schema: NamedSchema;
  read(args: unknown, path: string, warn: Warn): PluginOptions;
}

/** `read` turns validated arguments into the plugins' options. */
function reader<T>(schema: NamedSchema<T>, read: (args: T, path: string, warn: Warn) => PluginOptions): ArgsReader {
  return {
    schema,
    read: (args, path, warn) => read(validate(schema, args, { source: '--config', at: path }), path, warn),
  };
}

/** The parser of each plugin's arguments, by plugin name. */
export const readers: Readonly<Record<string, ArgsReader>> = {
  NodeResourcesFit: reader(nodeResourcesFitArgs, (args, path, warn) => {
    const { scoringStrategy, ignoredResources = [], ignoredResourceGroups = [] } = args;
    const {
      type: strategy = 'LeastAllocated',
      resources = [],
      requestedToCapacityRatio: ratio,
    } = scoringStrategy ?? {};
    for (const [i, name] of ignoredResources.entries())
      checkField(`${path}.ignoredResources[${i}]`, isQualifiedName(name));
    for (const [i, name] of ignoredResourceGroups.entries())
      checkField(
        `${path}.ignoredResourceGroups[${i}]`,
        name.includes('/') ? ["must not contain '/'"] : isQualifiedName(name),
      );
    const weights = resources.map(({ name = '', weight = 0 }) => ({ name, weight: Math.max(weight, 1) }));
    const points = ratio?.shape ?? [];
    const shape = points.map(({ utilization = 0, score = 0 }) => ({ utilization, score }));
    const ratioPath = `${path}.scoringStrategy.requestedToCapacityRatio`;
    const usesRatio = strategy === 'RequestedToCapacityRatio';
    if (scoringStrategy !== undefined && scoringStrategy.type === undefined)
      warn(`${path}.scoringStrategy.type`, notPortable('a type is required'));
    if (usesRatio || ratio !== undefined) {
      for (const [at, why] of shapeProblems(shape, `${ratioPath}.shape`)) {
        if (usesRatio) throw configError(at, why);
        warn(at, notPortable(why));
      }
      if (!usesRatio) warn(ratioPath, `the type is ${strategy}`);
    }
    return {
      nodeResourcesFit: {
        strategy,
        shape,
        resources: weights.length === 0 ? defaultFitOptions.resources : weights,
        ignoredResources,
        ignoredResourceGroups,
      },
    };
  }),
  NodeAffinity: reader(nodeAffinityArgs, ({ addedAffinity = {} }, path) => ({
    addedAffinity: readAddedAffinity(addedAffinity, `${path}.addedAffinity`),
  })),
  DynamicResources: reader(dynamicResourcesArgs, ({ filterTimeout = '0s', bindingTimeout = '10m' }, path, warn) => {
    if ((parseDuration(filterTimeout) ?? 0) < 0) throw configError(`${path}.filterTimeout`, 'must be zero or positive');
    const deviceBindingTimeoutMs = parseDuration(bindingTimeout) ?? 0;
    if (deviceBindingTimeoutMs < 1000) throw configError(`${path}.bindingTimeout`, 'must be at least 1 second');
    if (parseDuration(filterTimeout) !== 0) warn(`${path}.filterTimeout`, 'the search for devices is limited by steps');
    return { deviceBindingTimeoutMs };
  }),
  VolumeBinding: reader(volumeBindingArgs, ({ bindTimeoutSeconds = 600, shape = [] }, path) => {
    if (shape.length === 0) return { volumeBinding: { bindTimeoutSeconds } };
    const storageShape = shape.map(({ utilization = 0, score = 0 }) => ({ utilization, score }));
    for (const [at, why] of shapeProblems(storageShape, `${path}.shape`)) throw configError(at, why);
    return { volumeBinding: { bindTimeoutSeconds }, storageShape };
  }),
  DefaultPreemption: reader(defaultPreemptionArgs, (args, path) => {
    const { minCandidateNodesPercentage, minCandidateNodesAbsolute } = { ...defaultPreemptionOptions, ...args };
    if (minCandidateNodesPercentage === 0 && minCandidateNodesAbsolute === 0)
      throw configError(
        path,
        'minCandidateNodesPercentage and minCandidateNodesAbsolute cannot be zero at the same time',
      );
    return { preemption: { minCandidateNodesPercentage, minCandidateNodesAbsolute } };
  }),
  NodeResourcesBalancedAllocation: reader(balancedAllocationArgs, ({ resources = [] }, path) => {
    const names = resources.map(({ name = '' }) => name);
    checkUnique(`${path}.resources`, names);
    return names.length === 0 ? {} : { balancedResources: names };
  }),
  InterPodAffinity: reader(
    interPodAffinityArgs,
    ({ hardPodAffinityWeight = 1, ignorePreferredTermsOfExistingPods = false }) => ({
      interPodAffinity: { hardPodAffinityWeight, ignorePreferredTermsOfExistingPods },
    }),
  ),
  PodTopologySpread: reader(
    podTopologySpreadArgs,
    ({ defaultingType = 'System', defaultConstraints = [] }, path, warn) => {
      if (defaultingType === 'System' && defaultConstraints.length > 0)
        throw configError(`${path}.defaultConstraints`, 'when .defaultingType is System, must be empty');
      for (const [i, { topologyKey, matchLabelKeys = [] }] of defaultConstraints.entries()) {
        const at = `${path}.defaultConstraints[${i}]`;
        checkField(`${at}.topologyKey`, isQualifiedName(topologyKey));
        if (matchLabelKeys.length > 0)
          warn(`${at}.matchLabelKeys`, "the selector is that of the pod's Services and owner");
      }
      checkUnique(
        `${path}.defaultConstraints`,
        defaultConstraints.map((each) => `{${each.topologyKey}, ${each.whenUnsatisfiable}}`),
      );
      return {
        podTopologySpread: {
          defaultingType,
          defaultConstraints: defaultingType === 'System' ? systemDefaultConstraints : defaultConstraints,
        },
      };
    },
  ),
};

export const takesArgs = (plugin: string): boolean => Object.hasOwn(readers, plugin);

/** Both fields are optional in a plugin's arguments. */
function warnOfTypeMeta(args: { apiVersion?: string; kind?: string }, kind: string, path: string, warn: Warn): void {
  for (const [field, expected] of [
    ['apiVersion', API_VERSION],
    ['kind', kind],
  ] as const)
    if (![expected, ''].includes(args[field] ?? '')) warn(`${path}.${field}`, notPortable(`must be ${expected}`));
}

function* shapeProblems(shape: readonly UtilizationShapePoint[], path: string): Generator<[path: string, why: string]> {
  if (shape.length === 0) yield [path, 'at least one point must be specified'];
  for (const [i, { utilization, score }] of shape.entries()) {
    if (!(utilization >= 0 && utilization <= 100)) yield [`${path}[${i}].utilization`, 'not in valid range [0, 100]'];
    if (!(score >= 0 && score <= 10)) yield [`${path}[${i}].score`, 'not in valid range [0, 10]'];
    if (i > 0 && utilization <= (shape[i - 1]?.utilization ?? 0))
      yield [`${path}[${i}].utilization`, 'utilization values must be sorted in increasing order'];
  }
}

/** Converts a profile's pluginConfig to plugin options. @throws UsageError that names the field */
export function readPluginConfig(
  configs: readonly ValueOf<typeof pluginConfig>[],
  path: string,
  warn: Warn,
): PluginOptions {
  let options: PluginOptions = {};
  checkUnique(
    path,
    configs.map(({ name }) => name),
  );
  for (const [i, { name, args }] of configs.entries()) {
    if (!takesArgs(name)) continue;
    const at = `${path}[${i}].args`;
    options = { ...options, ...readers[name]?.read(args ?? {}, at, warn) };
    warnOfTypeMeta(args ?? {}, `${name}Args`, at, warn);
  }
  return options;
}
