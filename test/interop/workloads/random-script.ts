import { SeededRandom } from '@naru/testkit';
import { MIN_READY_SECONDS } from './manifests.ts';
import { kinds, nodeLetters, templates, type Action, type Kind, type Script, type Spec, type Step } from './script.ts';

const STEPS = 8;

type Choices = readonly (readonly Spec[])[];

const each = (field: string, ...values: readonly unknown[]): readonly Spec[] =>
  values.map((value) => ({ [field]: value }));
const rolling = (field: string, ...values: readonly Spec[]): readonly Spec[] =>
  each(field, ...values.map((rollingUpdate) => ({ type: 'RollingUpdate', rollingUpdate })));
const minReady = each('minReadySeconds', 0, 0, 0, MIN_READY_SECONDS);
const history = each('revisionHistoryLimit', 0, 1, 10, 10);
const retention = ['Retain', 'Delete'].flatMap((whenDeleted) =>
  ['Retain', 'Delete'].map((whenScaled) => ({ whenDeleted, whenScaled })),
);

/** For each kind, the settings that may change later. A script starts with one of each list. */
const settings: Readonly<Record<Kind, Choices>> = {
  Deployment: [
    each('replicas', 1, 2, 3, 3, 4, 5),
    [
      ...rolling(
        'strategy',
        { maxSurge: '25%', maxUnavailable: '25%' },
        { maxSurge: 1, maxUnavailable: 0 },
        { maxSurge: 0, maxUnavailable: 1 },
        { maxSurge: 2, maxUnavailable: 2 },
        { maxSurge: '100%', maxUnavailable: '50%' },
      ),
      { strategy: { type: 'Recreate', rollingUpdate: null } },
    ],
    minReady,
    history,
  ],
  StatefulSet: [
    each('replicas', 1, 2, 3, 3, 3, 4),
    [
      ...rolling(
        'updateStrategy',
        { partition: 0 },
        { partition: 0 },
        { partition: 0 },
        { partition: 1 },
        { partition: 2 },
      ),
      ...rolling('updateStrategy', { partition: 0, maxUnavailable: 2 }),
      { updateStrategy: { type: 'OnDelete', rollingUpdate: null } },
    ],
    each('persistentVolumeClaimRetentionPolicy', ...retention),
    each('ordinals', { start: 0 }, { start: 0 }, { start: 1 }),
    minReady,
    history,
  ],
  DaemonSet: [
    [
      ...rolling(
        'updateStrategy',
        { maxSurge: 0, maxUnavailable: 1 },
        { maxSurge: 0, maxUnavailable: '50%' },
        { maxSurge: 1, maxUnavailable: 0 },
        { maxSurge: '100%', maxUnavailable: 0 },
      ),
      { updateStrategy: { type: 'OnDelete', rollingUpdate: null } },
    ],
    minReady,
    history,
  ],
  Job: [each('parallelism', 1, 2, 2, 3), each('suspend', false, false, false, true)],
};

/** The settings that a script starts without. */
const changes: Readonly<Record<Kind, Choices>> = {
  Deployment: [each('paused', true, false), each('replicas', 0, 1, 2, 4, 6)],
  StatefulSet: [each('replicas', 0, 1, 2, 4)],
  DaemonSet: [],
  Job: [each('suspend', true, false), [{ activeDeadlineSeconds: 1 }, { parallelism: 0 }]],
};

function jobPolicies(random: SeededRandom): Pick<Script, 'spec' | 'pod'> {
  const isIndexed = random.chance(0.5);
  const restartPolicy = random.pick(['Never', 'Never', 'Never', 'OnFailure']);
  const hasRules = restartPolicy === 'Never' && random.chance(0.5);
  const isPerIndex = isIndexed && restartPolicy === 'Never' && random.chance(0.5);
  const rules = [
    {
      action: random.pick(['FailJob', 'Ignore', 'Count', ...(isPerIndex ? ['FailIndex', 'FailIndex'] : [])]),
      onExitCodes: { operator: 'In', values: [42] },
    },
    { action: random.pick(['Ignore', 'Ignore', 'FailJob']), onPodConditions: [{ type: 'DisruptionTarget' }] },
  ];
  const spec = {
    ...(isIndexed && { completionMode: 'Indexed' }),
    ...((isIndexed || random.chance(0.7)) && { completions: random.integer(2, 4) }),
    ...(isPerIndex
      ? { backoffLimitPerIndex: random.integer(0, 1), ...(random.chance(0.5) && { maxFailedIndexes: 1 }) }
      : { backoffLimit: random.integer(1, 3) }),
    ...(hasRules
      ? { podFailurePolicy: { rules } }
      : { podReplacementPolicy: random.pick(['Failed', 'TerminatingOrFailed']) }),
    ...(isIndexed &&
      random.chance(0.3) && {
        successPolicy: { rules: [random.pick([{ succeededIndexes: '0' }, { succeededCount: 2 }])] },
      }),
  };
  return { spec, pod: { restartPolicy } };
}

/** The settings that cannot change. */
function fixedSettings(kind: Kind, random: SeededRandom): Pick<Script, 'spec' | 'pod'> {
  if (kind === 'Job') return jobPolicies(random);
  return { spec: kind === 'StatefulSet' ? { podManagementPolicy: random.pick(['OrderedReady', 'Parallel']) } : {} };
}

const children = {
  Deployment: ['ReplicaSet', 'ReplicaSet', 'EndpointSlice'],
  StatefulSet: ['PersistentVolumeClaim', 'PersistentVolumeClaim', 'ControllerRevision', 'EndpointSlice'],
  DaemonSet: ['ControllerRevision', 'EndpointSlice'],
  Job: ['EndpointSlice'],
} as const;

/** Something that goes wrong or changes, and the action that users would follow it with, if any. */
function randomActions(kind: Kind, random: SeededRandom): readonly [Action, Action?] {
  const pod = random.integer(0, 5);
  const node = random.pick(nodeLetters);
  const propagation = random.pick(['Background', 'Foreground', 'Orphan'] as const);
  const good: Action = { do: 'template', template: random.pick(['v1', 'v2', 'v3'] as const) };
  const recover: Action = { do: 'node', node, action: 'recover' };
  const ending = random.pick(['succeed', 'succeed', 'fail', 'fail with 42', 'restart'] as const);
  const isJob = kind === 'Job';
  const weighted: readonly (readonly [number, Action, Action?])[] = [
    [isJob ? 0 : 3, good],
    [isJob ? 0 : 3, { do: 'template', template: random.pick(['crash', 'pending'] as const) }, good],
    [5, { do: 'patch', spec: random.pick(random.pick([...settings[kind], ...changes[kind]])) }],
    [2, { do: 'delete workload', propagation }, { do: 'create' }],
    [2, { do: 'delete child', kind: random.pick(children[kind]), index: random.integer(0, 3), propagation }],
    [isJob ? 3 : 6, { do: 'unready', pod }, isJob || random.chance(0.3) ? { do: 'ready', pod } : good],
    [isJob ? 12 : 2, { do: ending, pod }],
    [4, { do: random.pick(['delete', 'force delete', 'evict', 'evict', 'relabel'] as const), pod }],
    [2, { do: random.pick(['hang', 'add finalizer'] as const), pod }, { do: 'unblock' }],
    [3, { do: 'node', node, action: random.pick(['drain', 'drain', 'NoSchedule', 'NoExecute'] as const) }, recover],
    [
      2,
      { do: 'node', node, action: random.pick(['lose', 'lose', 'lose', 'out of service', 'delete'] as const) },
      recover,
    ],
    [isJob ? 0 : 1, { do: 'age' }],
  ];
  const [, ...actions] = random.pick(weighted.flatMap((entry) => Array.from({ length: entry[0] }, () => entry)));
  return actions;
}

function randomSteps(kind: Kind, random: SeededRandom): readonly Step[] {
  const actions: Action[] = [];
  while (actions.length < STEPS) {
    const [action, remedy] = randomActions(kind, random);
    // Inserting it before the last actions puts those between a fault and its remedy, and the remedies of faults after this one.
    const at = random.integer(Math.max(0, actions.length - 1), actions.length);
    actions.splice(at, 0, action);
    if (remedy !== undefined) actions.push(remedy);
  }
  return actions.map((action) => (random.chance(0.4) ? { ...action, ticks: random.integer(0, 2) } : action));
}

/** Makes each new template differ from the one before, so that it starts a rollout. */
function withRollouts(script: Script): Script {
  let current = script.template ?? 'v1';
  const steps = script.steps.map((step) => {
    if (step.do !== 'template') return step;
    const other = current === 'v2' ? 'v3' : 'v2';
    current = step.template === current ? other : step.template;
    return { ...step, template: current };
  });
  return { ...script, steps };
}

export function randomScript(seed: number): Script {
  const random = new SeededRandom(seed).fork();
  const kind = kinds[seed % kinds.length] ?? 'Deployment';
  const fixed = fixedSettings(kind, random);
  const tolerations = [{ key: 'node.kubernetes.io/unreachable', operator: 'Exists', effect: 'NoExecute' }];
  const budget = {
    ...random.pick([...each('minAvailable', 1, 2, '50%'), ...each('maxUnavailable', 0, 1, '50%')]),
    unhealthyPodEvictionPolicy: random.pick(['IfHealthyBudget', 'AlwaysAllow']),
  };
  const service = random.pick([
    {},
    { clusterIP: 'None', publishNotReadyAddresses: true },
    { clusterIP: 'None' },
    { trafficDistribution: random.pick(['PreferSameZone', 'PreferSameNode']) },
  ]);
  return withRollouts({
    kind,
    spec: Object.assign({}, fixed.spec, ...settings[kind].map((choices) => random.pick(choices))) as Spec,
    ...(random.chance(0.1) && { template: random.pick(templates) }),
    pod: { ...fixed.pod, ...(random.chance(0.2) && { tolerations }) },
    ...(kind === 'Deployment' && random.chance(0.4) && { spread: true }),
    ...(random.chance(0.6) && { budget }),
    service,
    steps: randomSteps(kind, random),
  });
}
