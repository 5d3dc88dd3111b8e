/** Schemas of KubeSchedulerConfiguration and of the plugins' arguments. */
import { jsonSchema } from '@naru/component/configuration';

const { anything, array, boolean, duration, enumOf, integer, named, nonEmptyString, number, object, string, strings } =
  jsonSchema;

const percentage = integer({ minimum: 0, maximum: 100 });
const pluginEntries = array(object({ name: string, weight: integer() }, { required: ['name'] }));
const pluginSet = object({ enabled: pluginEntries, disabled: pluginEntries });
export const pluginConfig = object({ name: string, args: anything }, { required: ['name'] });

export const plugins = object({
  preEnqueue: pluginSet,
  queueSort: pluginSet,
  preFilter: pluginSet,
  filter: pluginSet,
  postFilter: pluginSet,
  preScore: pluginSet,
  score: pluginSet,
  reserve: pluginSet,
  permit: pluginSet,
  preBind: pluginSet,
  bind: pluginSet,
  postBind: pluginSet,
  multiPoint: pluginSet,
});

export const profile = object({
  schedulerName: nonEmptyString,
  percentageOfNodesToScore: percentage,
  plugins,
  pluginConfig: array(pluginConfig),
});

export const extender = object({
  urlPrefix: string,
  filterVerb: string,
  preemptVerb: string,
  prioritizeVerb: string,
  weight: integer(),
  bindVerb: string,
  enableHTTPS: boolean,
  tlsConfig: object({
    insecure: boolean,
    serverName: string,
    certFile: string,
    keyFile: string,
    caFile: string,
    // The three data fields hold base64-encoded PEM.
    certData: string,
    keyData: string,
    caData: string,
  }),
  httpTimeout: duration,
  nodeCacheCapable: boolean,
  managedResources: array(object({ name: string, ignoredByScheduler: boolean })),
  ignorable: boolean,
});

const typeMeta = { apiVersion: string, kind: string };

export const configSchema = named(
  'kube-scheduler-configuration',
  object({
    ...typeMeta,
    clientConnection: object({
      kubeconfig: string,
      acceptContentTypes: string,
      contentType: string,
      qps: number,
      burst: integer({ minimum: 0 }),
    }),
    leaderElection: object({
      leaderElect: boolean,
      leaseDuration: duration,
      renewDeadline: duration,
      retryPeriod: duration,
      resourceLock: string,
      resourceName: string,
      resourceNamespace: string,
    }),
    parallelism: integer({ minimum: 1 }),
    percentageOfNodesToScore: integer(),
    podInitialBackoffSeconds: integer({ minimum: 1 }),
    podMaxBackoffSeconds: integer(),
    enableProfiling: boolean,
    enableContentionProfiling: boolean,
    delayCacheUntilActive: boolean,
    extenders: array(extender),
    profiles: array(profile),
  }),
);

/** A weight of 0 means 1. */
const resources = (maximum: number) => array(object({ name: string, weight: integer({ minimum: 0, maximum }) }));

const shape = array(object({ utilization: integer(), score: integer() }));

export const nodeResourcesFitArgs = named(
  'node-resources-fit-args',
  object({
    ...typeMeta,
    ignoredResources: strings,
    ignoredResourceGroups: strings,
    scoringStrategy: object({
      type: enumOf(['LeastAllocated', 'MostAllocated', 'RequestedToCapacityRatio']),
      resources: resources(100),
      requestedToCapacityRatio: object({ shape }),
    }),
  }),
);

const requirements = <const T extends string>(operators: readonly T[]) =>
  array(object({ key: string, operator: enumOf(operators), values: strings }, { required: ['key', 'operator'] }));

export const nodeSelectorTerm = object({
  matchExpressions: requirements(['In', 'NotIn', 'Exists', 'DoesNotExist', 'Gt', 'Lt']),
  matchFields: requirements(['In', 'NotIn']),
});

export const addedAffinity = object({
  requiredDuringSchedulingIgnoredDuringExecution: object({ nodeSelectorTerms: array(nodeSelectorTerm) }),
  preferredDuringSchedulingIgnoredDuringExecution: array(object({ weight: integer(), preference: nodeSelectorTerm })),
});

export const nodeAffinityArgs = named('node-affinity-args', object({ ...typeMeta, addedAffinity }));

export const dynamicResourcesArgs = named(
  'dynamic-resources-args',
  object({ ...typeMeta, filterTimeout: duration, bindingTimeout: duration }),
);

export const volumeBindingArgs = named(
  'volume-binding-args',
  object({ ...typeMeta, bindTimeoutSeconds: integer({ minimum: 0 }), shape }),
);

export const defaultPreemptionArgs = named(
  'default-preemption-args',
  object({ ...typeMeta, minCandidateNodesPercentage: percentage, minCandidateNodesAbsolute: integer({ minimum: 0 }) }),
);

export const balancedAllocationArgs = named(
  'balanced-allocation-args',
  object({ ...typeMeta, resources: resources(1) }),
);

export const interPodAffinityArgs = named(
  'inter-pod-affinity-args',
  object({ ...typeMeta, hardPodAffinityWeight: percentage, ignorePreferredTermsOfExistingPods: boolean }),
);

const constraint = object(
  {
    maxSkew: integer({ minimum: 1 }),
    topologyKey: nonEmptyString,
    whenUnsatisfiable: enumOf(['DoNotSchedule', 'ScheduleAnyway']),
    minDomains: integer(),
    nodeAffinityPolicy: enumOf(['Honor', 'Ignore']),
    nodeTaintsPolicy: enumOf(['Honor', 'Ignore']),
    matchLabelKeys: strings,
  },
  { required: ['maxSkew', 'topologyKey', 'whenUnsatisfiable'] },
);

export const podTopologySpreadArgs = named(
  'pod-topology-spread-args',
  object({ ...typeMeta, defaultingType: enumOf(['System', 'List']), defaultConstraints: array(constraint) }),
);
