/** Autoscaler inputs: pods with their usage, and metric targets. CPU amounts are in millicores. */

export interface PodFact {
  /** The usage of the container `app`. Undefined if the pod has no metrics. */
  readonly cpu?: number;
  readonly memory?: string;
  /** The usage of the container `side`. Undefined if the pod has no such container. */
  readonly side?: number;
  /** The pod's value of a custom metric. */
  readonly value?: string;
  readonly phase?: 'Pending' | 'Running' | 'Failed' | 'Succeeded';
  readonly ready?: boolean;
  /** Seconds since its start, and since it became ready or unready. */
  readonly age?: number;
  readonly since?: number;
  readonly isDeleted?: true;
  /** False: its containers request nothing. */
  readonly requests?: false;
  /** Pod-level requests. */
  readonly whole?: Readonly<Record<string, string>>;
  /** It has a sidecar that requests half a core, and an init container that requests two. */
  readonly hasInit?: true;
}

type Spec = Readonly<Record<string, unknown>>;

export interface Case {
  readonly pods: readonly PodFact[];
  /** The target's replica count, if it differs from the number of pods. */
  readonly replicas?: number;
  /** The values of an object or external metric. Several values are summed. */
  readonly values?: readonly string[];
  /** The autoscaler's status says that it has scaled the target to zero. */
  readonly wasScaledToZero?: true;
  readonly spec: Spec;
}

const utilization = (averageUtilization: number, name = 'cpu'): Spec => ({
  type: 'Resource',
  resource: { name, target: { type: 'Utilization', averageUtilization } },
});
const average = (averageValue: string, name = 'cpu'): Spec => ({
  type: 'Resource',
  resource: { name, target: { type: 'AverageValue', averageValue } },
});
const ofContainer = (container: string, target: Spec): Spec => ({
  type: 'ContainerResource',
  containerResource: { name: 'cpu', container, target },
});
const half = { type: 'Utilization', averageUtilization: 50 };
/** Metrics are named after their case. */
const ofPods = (name: string, averageValue: string): Spec => ({
  type: 'Pods',
  pods: { metric: { name }, target: { type: 'AverageValue', averageValue } },
});
const service = { apiVersion: 'v1', kind: 'Service', name: 'web' };
const ofObject = (name: string, target: Spec, describedObject: Spec = service): Spec => ({
  type: 'Object',
  object: { metric: { name }, describedObject, target },
});
const external = (name: string, target: Spec, selector?: Spec): Spec => ({
  type: 'External',
  external: { metric: { name, ...(selector === undefined ? {} : { selector }) }, target },
});
const value = (amount: string): Spec => ({ type: 'Value', value: amount });
const averageValue = (amount: string): Spec => ({ type: 'AverageValue', averageValue: amount });

const all = (cpu: number, count: number): readonly PodFact[] => Array.from({ length: count }, () => ({ cpu }));
const metrics = (...each: readonly Spec[]): Spec => ({ maxReplicas: 10, metrics: each });
const policy = (type: string, amount: number): Spec => ({ type, value: amount, periodSeconds: 3 });
const behavior = (rules: Spec, cpu: number, count: number): Case => ({
  pods: all(cpu, count),
  spec: { ...metrics(utilization(50)), behavior: rules },
});

/** A target that may be scaled to zero by an external metric with this value. */
const queue = (name: string, length: string, more: Partial<Case>, minReplicas = 0): Record<string, Case> => ({
  [name]: { pods: [], values: [length], spec: { ...metrics(external(name, averageValue('5'))), minReplicas }, ...more },
});

/** Pods request a core and 1Gi for `app`, and half a core for `side`. */
export const cases: Readonly<Record<string, Case>> = {
  up: { pods: [{ cpu: 300 }, { cpu: 500 }, { cpu: 700 }], spec: metrics(utilization(30)) },
  down: {
    pods: [{ cpu: 100 }, { cpu: 300 }, { cpu: 500 }, { cpu: 250 }, { cpu: 250 }],
    spec: metrics(utilization(50)),
  },
  'tolerated-above': { pods: all(549, 3), spec: metrics(utilization(50)) },
  'tolerated-below': { pods: all(450, 3), spec: metrics(utilization(50)) },
  'not-tolerated-above': { pods: all(560, 3), spec: metrics(utilization(50)) },
  'not-tolerated-below': { pods: all(440, 9), spec: metrics(utilization(50)) },
  'too-many': { pods: all(900, 3), spec: { ...metrics(utilization(30)), maxReplicas: 5 } },
  'too-few': { pods: all(0, 4), spec: { ...metrics(utilization(50)), minReplicas: 2 } },
  'too-fast': { pods: all(1000, 1), spec: metrics(utilization(10)) },
  'above-max': { pods: all(500, 4), spec: { ...metrics(utilization(50)), maxReplicas: 3 } },
  'below-min': { pods: [{}], spec: { ...metrics(utilization(50)), minReplicas: 3 } },
  'switched-off': { pods: all(900, 1), replicas: 0, spec: metrics(utilization(50)) },
  starting: { pods: [{ cpu: 100, ready: false, age: 60 }, { cpu: 500 }, { cpu: 700 }], spec: metrics(utilization(30)) },
  young: { pods: [{ cpu: 3000, age: 60, since: 5 }, { cpu: 500 }], spec: metrics(utilization(40)) },
  'ready-once': { pods: [{ cpu: 1000, ready: false, since: 100 }, { cpu: 1000 }], spec: metrics(utilization(50)) },
  'never-ready': { pods: [{ cpu: 1000, ready: false, since: 3590 }, { cpu: 1000 }], spec: metrics(utilization(50)) },
  'all-unready': { pods: [{ cpu: 100, ready: false, age: 60 }], spec: metrics(utilization(50)) },
  pending: { pods: [{ phase: 'Pending' }, { cpu: 900 }, { cpu: 900 }], spec: metrics(utilization(30)) },
  failed: { pods: [{ phase: 'Failed', cpu: 900 }, { cpu: 600 }, { cpu: 600 }], spec: metrics(utilization(30)) },
  succeeded: { pods: [{ phase: 'Succeeded' }, ...all(100, 4)], spec: metrics(utilization(50)) },
  'succeeded-just-now': { pods: [{ phase: 'Succeeded', cpu: 900 }, ...all(100, 4)], spec: metrics(utilization(50)) },
  deleted: { pods: [{ isDeleted: true, cpu: 900 }, { cpu: 600 }, { cpu: 600 }], spec: metrics(utilization(30)) },
  'missing-up': { pods: [{}, { cpu: 1000 }, { cpu: 1000 }], spec: metrics(utilization(50)) },
  'missing-down': { pods: [{}, ...all(100, 4)], spec: metrics(utilization(50)) },
  'missing-down-high': { pods: [{}, ...all(1000, 4)], spec: metrics(utilization(300)) },
  'missing-turns': { pods: [{}, {}, {}, { cpu: 600 }], spec: metrics(utilization(50)) },
  'missing-all': { pods: [{}, {}], spec: metrics(utilization(50)) },
  'no-pods': { pods: [], replicas: 2, spec: metrics(utilization(50)) },
  'no-request': { pods: [{ cpu: 100, requests: false }], spec: metrics(utilization(50)) },
  whole: { pods: [{ cpu: 900, whole: { cpu: '2' } }], spec: metrics(utilization(20)) },
  'whole-of-another': { pods: [{ cpu: 900, whole: { memory: '4Gi' } }], spec: metrics(utilization(20)) },
  'whole-without': { pods: [{ cpu: 900, whole: { memory: '4Gi' }, requests: false }], spec: metrics(utilization(20)) },
  'whole-but-one': {
    pods: [{ cpu: 900, side: 400, whole: { cpu: '4' } }],
    spec: metrics(ofContainer('side', half)),
  },
  sidecar: { pods: [{ cpu: 900, hasInit: true }], spec: metrics(utilization(20)) },
  'average-up': { pods: all(700, 2), spec: metrics(average('300m')) },
  'average-down': { pods: all(100, 4), spec: metrics(average('300m')) },
  'average-missing': { pods: [{}, ...all(100, 3)], spec: metrics(average('300m')) },
  'average-starting': { pods: [{ phase: 'Pending' }, ...all(700, 2)], spec: metrics(average('300m')) },
  memory: {
    pods: [
      { cpu: 1, memory: '300Mi' },
      { cpu: 1, memory: '301Mi' },
    ],
    spec: metrics(average('100Mi', 'memory')),
  },
  'memory-share': { pods: [{ cpu: 1, memory: '900Mi' }], spec: metrics(utilization(50, 'memory')) },
  'memory-young': {
    pods: [{ cpu: 1, memory: '900Mi', ready: false, age: 60 }],
    spec: metrics(utilization(50, 'memory')),
  },
  'both-containers': {
    pods: [
      { cpu: 900, side: 100 },
      { cpu: 900, side: 200 },
    ],
    spec: metrics(utilization(50)),
  },
  'one-container': {
    pods: [
      { cpu: 100, side: 450 },
      { cpu: 100, side: 450 },
    ],
    spec: metrics(ofContainer('side', half)),
  },
  'one-container-average': {
    pods: [{ cpu: 100, side: 450 }],
    spec: metrics(ofContainer('side', averageValue('200m'))),
  },
  'no-such-container': { pods: all(100, 2), spec: metrics(ofContainer('side', half)) },
  'container-in-one': { pods: [{ cpu: 100, side: 450 }, { cpu: 100 }], spec: metrics(ofContainer('side', half)) },
  'pods-up': { pods: [{ value: '20' }, { value: '10' }, { value: '30' }], spec: metrics(ofPods('pods-up', '15')) },
  'pods-down': { pods: [{ value: '2' }, { value: '1500m' }, { value: '3' }], spec: metrics(ofPods('pods-down', '5')) },
  'pods-unready': {
    pods: [{ value: '20', ready: false, age: 60 }, { value: '20' }],
    spec: metrics(ofPods('pods-unready', '10')),
  },
  'pods-none': { pods: [{}], spec: metrics(ofPods('pods-none', '15')) },
  'object-up': { pods: all(0, 2), values: ['30'], spec: metrics(ofObject('object-up', value('15'))) },
  'object-down': { pods: all(0, 4), values: ['5'], spec: metrics(ofObject('object-down', value('15'))) },
  'object-unready': {
    pods: [{ ready: false }, {}],
    values: ['50'],
    spec: metrics(ofObject('object-unready', value('15'))),
  },
  'object-each': { pods: all(0, 2), values: ['8600m'], spec: metrics(ofObject('object-each', averageValue('2'))) },
  'object-namespace': {
    pods: all(0, 2),
    values: ['45'],
    spec: metrics(ofObject('object-namespace', value('15'), { apiVersion: 'v1', kind: 'Namespace', name: 'default' })),
  },
  'external-up': { pods: all(0, 2), values: ['20', '10'], spec: metrics(external('external-up', value('15'))) },
  'external-each': { pods: all(0, 3), values: ['8600m'], spec: metrics(external('external-each', averageValue('2'))) },
  'external-selected': {
    pods: all(0, 3),
    values: ['2'],
    spec: metrics(external('external-selected', averageValue('2'), { matchLabels: { queue: 'mail' } })),
  },
  'external-none': { pods: all(0, 1), spec: metrics(external('external-none', value('15'))) },
  'external-none-selected': {
    pods: all(0, 1),
    spec: metrics(
      external('external-none-selected', value('15'), {
        matchLabels: { queue: 'mail', a: 'b' },
        matchExpressions: [
          { key: 'tier', operator: 'In', values: ['x', 'y'] },
          { key: 'old', operator: 'DoesNotExist' },
        ],
      }),
    ),
  },
  'external-none-each': { pods: all(0, 1), spec: metrics(external('external-none-each', averageValue('15'))) },
  most: {
    pods: all(600, 2),
    values: ['60'],
    spec: metrics(utilization(50), external('most', value('15')), average('300m')),
  },
  'one-fails-up': { pods: all(900, 2), spec: metrics(ofPods('one-fails-up', '1'), utilization(50)) },
  'one-fails-down': { pods: all(100, 2), spec: metrics(utilization(50), ofPods('one-fails-down', '1')) },
  'one-fails-same': { pods: all(500, 2), spec: metrics(utilization(50), ofPods('one-fails-same', '1')) },
  'one-by-one-up': behavior({ scaleUp: { policies: [policy('Pods', 1)] } }, 900, 2),
  'from-min-up': {
    pods: all(900, 3),
    replicas: 1,
    spec: {
      ...metrics(utilization(50)),
      minReplicas: 3,
      behavior: { scaleUp: { policies: [{ type: 'Pods', value: 4, periodSeconds: 1800 }] } },
    },
  },
  'one-by-one-down': behavior({ scaleDown: { stabilizationWindowSeconds: 0, policies: [policy('Pods', 1)] } }, 0, 4),
  'by-half-down': behavior({ scaleDown: { stabilizationWindowSeconds: 0, policies: [policy('Percent', 50)] } }, 0, 8),
  'least-up': behavior(
    { scaleUp: { selectPolicy: 'Min', policies: [policy('Pods', 1), policy('Percent', 100)] } },
    900,
    3,
  ),
  'least-down': behavior(
    {
      scaleDown: {
        stabilizationWindowSeconds: 0,
        selectPolicy: 'Min',
        policies: [policy('Pods', 1), policy('Percent', 90)],
      },
    },
    0,
    4,
  ),
  'never-up': behavior({ scaleUp: { selectPolicy: 'Disabled' } }, 900, 2),
  'never-down': behavior({ scaleDown: { stabilizationWindowSeconds: 0, selectPolicy: 'Disabled' } }, 0, 3),
  'tolerant-up': behavior({ scaleUp: { tolerance: '400m' } }, 650, 3),
  'not-so-tolerant-up': behavior({ scaleUp: { tolerance: '200m' } }, 650, 3),
  'intolerant-up': behavior({ scaleUp: { tolerance: '0' } }, 510, 3),
  'tolerant-down': behavior({ scaleDown: { stabilizationWindowSeconds: 0, tolerance: '0.5' } }, 300, 5),
  'intolerant-down': behavior({ scaleDown: { stabilizationWindowSeconds: 0, tolerance: '0' } }, 450, 10),
  'later-up': behavior({ scaleUp: { stabilizationWindowSeconds: 3600 } }, 900, 2),
  'later-down': behavior({ scaleDown: { stabilizationWindowSeconds: 3600 } }, 0, 3),
  ...queue('to-zero', '0', { pods: all(0, 2) }),
  ...queue('from-zero', '12', { wasScaledToZero: true }),
  ...queue('stays-zero', '0', { wasScaledToZero: true }),
  ...queue('paused-at-zero', '12', {}),
  ...queue('minimum-raised', '0', { wasScaledToZero: true }, 2),
};
