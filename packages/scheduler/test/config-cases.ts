/** Configuration files with the verdicts of kube-scheduler 1.34, which test/interop/scheduler-differential.test.ts checks. */

const file = (body: string): string =>
  `apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n${body}\n`;
const args = (plugin: string, value: string): string =>
  file(`profiles: [{ pluginConfig: [{ name: ${plugin}, args: ${value} }] }]`);
const plugins = (value: string): string => file(`profiles: [{ plugins: { ${value} } }]`);
const terms = (value: string): string =>
  args(
    'NodeAffinity',
    `{ addedAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: ${value} } } }`,
  );
const expression = (fields: string): string => terms(`[{ matchExpressions: [{ ${fields} }] }]`);
const constraints = (...fields: readonly string[]): string => {
  const list = fields.map((each) => `{ maxSkew: 1, whenUnsatisfiable: DoNotSchedule, ${each} }`).join(', ');
  return args('PodTopologySpread', `{ defaultingType: List, defaultConstraints: [${list}] }`);
};
const fitResources = (list: string): string =>
  args('NodeResourcesFit', `{ scoringStrategy: { type: MostAllocated, resources: ${list} } }`);

export const validConfigs = {
  noProfiles: file('profiles: []'),
  zeroValues: file(`clientConnection: { kubeconfig: '', qps: 0, burst: 0 }
leaderElection: { leaseDuration: 0s, renewDeadline: 0s, retryPeriod: 0s, resourceLock: '', resourceName: '', resourceNamespace: '' }`),
  unusedLock: file('leaderElection: { leaderElect: false, resourceLock: endpoints }'),
  removedPluginDisabled: file('profiles: [{ plugins: { multiPoint: { disabled: [{ name: CinderLimits }] } } }]'),
  dynamicResourcesEnabled: file('profiles: [{ plugins: { multiPoint: { enabled: [{ name: DynamicResources }] } } }]'),
  entryWithoutWeight: file('profiles: [{ plugins: { score: { enabled: [{ name: TaintToleration }] } } }]'),
  filterTimeout: args('DynamicResources', '{ filterTimeout: 10s }'),
  argsOfOtherPlugin: args('Coscheduling', '{ permitWaitingTimeSeconds: 10 }'),
  nullArgs: args('NodeResourcesFit', 'null'),
  zeroWeight: fitResources('[{ name: cpu, weight: 0 }]'),
  noResources: fitResources('[]'),
  taintsPolicy: constraints('topologyKey: kubernetes.io/hostname, nodeTaintsPolicy: Honor'),
  otherConstraintFields: constraints(
    'topologyKey: zone, minDomains: 2, nodeAffinityPolicy: Ignore, matchLabelKeys: [a]',
  ),
  noTerms: terms('[]'),
  greaterThan: expression("key: a, operator: Gt, values: ['1']"),
  onlyRequiredPlugins: plugins(
    "multiPoint: { disabled: [{ name: '*' }], enabled: [{ name: PrioritySort }, { name: DefaultBinder }] }",
  ),
  binderEnabledAgain: plugins("bind: { disabled: [{ name: '*' }], enabled: [{ name: DefaultBinder }] }"),
  disabledWhereAbsent: plugins('permit: { disabled: [{ name: NodeAffinity }] }'),
  preFilterDisabled: plugins('preFilter: { disabled: [{ name: NodePorts }] }'),
  negativeWeight: plugins('score: { enabled: [{ name: NodeAffinity }, { name: ImageLocality, weight: -1 }] }'),
  emptyQueueSort: file('profiles: [{ schedulerName: a }, { schedulerName: b, plugins: { queueSort: {} } }]'),
  kindOfArgs: args('NodeAffinity', '{ kind: NodeAffinityArgs }'),
  unusedShape: args(
    'NodeResourcesFit',
    '{ scoringStrategy: { type: MostAllocated, requestedToCapacityRatio: { shape: [{ score: 1 }] } } }',
  ),
  noRateLimit: file('clientConnection: { qps: -1 }'),
} as const;

/** Files that change the order of the filters. */
export const orderedConfigs = {
  defaults: file(''),
  movedFirst: plugins('filter: { enabled: [{ name: VolumeZone }, { name: NodePorts }] }'),
  movedLast: plugins('filter: { disabled: [{ name: NodeName }], enabled: [{ name: NodeName }] }'),
  onlyListed: plugins("filter: { disabled: [{ name: '*' }], enabled: [{ name: NodePorts }, { name: NodeName }] }"),
  movedInMultiPoint: plugins(
    'multiPoint: { disabled: [{ name: TaintToleration }], enabled: [{ name: TaintToleration }, { name: NodeAffinity }] }',
  ),
} as const;

/** Each file with the part of the error that names the field. */
export const invalidConfigs: Readonly<Record<string, readonly [string, string]>> = {
  lowerCaseOperator: [expression('key: a, operator: in, values: [b]'), 'matchExpressions[0].operator'],
  inWithoutValues: [expression('key: a, operator: In'), 'matchExpressions[0].values'],
  existsWithValues: [expression('key: a, operator: Exists, values: [b]'), 'matchExpressions[0].values'],
  greaterThanText: [expression('key: a, operator: Gt, values: [b]'), 'matchExpressions[0].values'],
  invalidKey: [expression("key: 'a b', operator: Exists"), 'matchExpressions[0].key'],
  invalidValue: [expression("key: a, operator: In, values: ['a b']"), 'matchExpressions[0].values'],
  twoFieldValues: [
    terms('[{ matchFields: [{ key: metadata.name, operator: In, values: [a, b] }] }]'),
    'matchFields[0].values',
  ],
  misspelledAffinity: [args('NodeAffinity', '{ addedAffinity: { required: {} } }'), 'addedAffinity.required'],
  negativeTimeout: [args('DynamicResources', '{ filterTimeout: -1s }'), 'filterTimeout'],
  constraintSelector: [constraints('topologyKey: zone, labelSelector: {}'), 'labelSelector'],
  repeatedConstraint: [constraints('topologyKey: zone', 'topologyKey: zone'), 'defaultConstraints[1]'],
  invalidTopologyKey: [constraints("topologyKey: 'a b'"), 'topologyKey'],
  weightTooHigh: [fitResources('[{ name: cpu, weight: 101 }]'), 'resources[0].weight'],
  groupWithSlash: [args('NodeResourcesFit', '{ ignoredResourceGroups: [a/b] }'), 'ignoredResourceGroups[0]'],
  balancedWeight: [args('NodeResourcesBalancedAllocation', '{ resources: [{ name: cpu, weight: 2 }] }'), 'weight'],
  repeatedArgs: [
    file('profiles: [{ pluginConfig: [{ name: NodeAffinity, args: {} }, { name: NodeAffinity, args: {} }] }]'),
    'pluginConfig[1]',
  ],
  removedPluginEnabled: [
    file('profiles: [{ plugins: { filter: { enabled: [{ name: CinderLimits }] } } }]'),
    'CinderLimits',
  ],
  otherLock: [file('leaderElection: { resourceLock: endpoints }'), 'resourceLock'],
  noParallelism: [file('parallelism: 0'), 'parallelism'],
  emptySchedulerName: [file("profiles: [{ schedulerName: '' }]"), 'schedulerName'],
  wildcardEnabled: [plugins("filter: { enabled: [{ name: '*' }] }"), 'does not exist'],
  volumeShape: [args('VolumeBinding', '{ shape: [{ utilization: 0, score: 11 }] }'), 'shape'],
  inheritedPercentage: [file('percentageOfNodesToScore: 101'), 'percentageOfNodesToScore'],
  emptyShape: [
    args('NodeResourcesFit', '{ scoringStrategy: { type: RequestedToCapacityRatio, requestedToCapacityRatio: {} } }'),
    'shape',
  ],
};

/** Files that kube-scheduler refuses and release 0.1.0-3 accepts, each with the field that the warning names. */
export const notPortableConfigs = {
  unnamedProfile: [file('profiles: [{ schedulerName: a }, {}]'), 'profiles[1].schedulerName'],
  unusedPercentage: [
    file('percentageOfNodesToScore: 101\nprofiles: [{ percentageOfNodesToScore: 1 }]'),
    'percentageOfNodesToScore',
  ],
  noQueueSort: [plugins('queueSort: { disabled: [{ name: PrioritySort }] }'), 'plugins.queueSort'],
  noBinder: [plugins('multiPoint: { disabled: [{ name: DefaultBinder }] }'), 'plugins.bind'],
  noPlugins: [plugins("multiPoint: { disabled: [{ name: '*' }] }"), 'plugins.queueSort'],
  differentQueueSort: [
    file(
      'profiles: [{ schedulerName: a }, { schedulerName: b, plugins: { queueSort: { enabled: [{ name: PrioritySort }] } } }]',
    ),
    'profiles[1].plugins.queueSort',
  ],
  filterAsScore: [plugins('score: { enabled: [{ name: NodePorts }] }'), 'score.enabled[0]'],
  scoreAsFilter: [plugins('filter: { enabled: [{ name: ImageLocality }] }'), 'filter.enabled[0]'],
  permitPlugin: [plugins('permit: { enabled: [{ name: NodeAffinity }] }'), 'permit.enabled[0]'],
  repeatedPlugin: [plugins('filter: { enabled: [{ name: NodeName }, { name: NodeName }] }'), 'filter.enabled[1]'],
  repeatedInMultiPoint: [
    plugins('multiPoint: { enabled: [{ name: NodeName }, { name: NodeName }] }'),
    'multiPoint.enabled[1]',
  ],
  otherKindOfArgs: [args('NodeAffinity', '{ kind: VolumeBindingArgs }'), 'args.kind'],
  otherVersionOfArgs: [args('NodeAffinity', '{ apiVersion: kubescheduler.config.k8s.io/v1beta3 }'), 'args.apiVersion'],
  emptyUnusedShape: [
    args('NodeResourcesFit', '{ scoringStrategy: { type: MostAllocated, requestedToCapacityRatio: {} } }'),
    'shape',
  ],
  strategyWithoutType: [args('NodeResourcesFit', '{ scoringStrategy: { resources: [{ name: cpu }] } }'), 'type'],
} as const;
