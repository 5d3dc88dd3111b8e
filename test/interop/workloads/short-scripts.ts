import type { Script } from './script.ts';

interface ShortScript {
  readonly title: string;
  readonly script: Script;
  /** The start of the lines that matter. */
  readonly about: string;
  /** Those lines of the state in which upstream ends. */
  readonly expected: readonly string[];
}

/** Scripts that once found a difference, after shrinking. */
export const shortScripts: readonly ShortScript[] = [
  {
    title: 'a Parallel StatefulSet with a broken replica takes the repaired template',
    script: {
      kind: 'StatefulSet',
      spec: { podManagementPolicy: 'Parallel', replicas: 2 },
      steps: [
        { do: 'unready', pod: 0 },
        { do: 'template', template: 'v2' },
      ],
    },
    about: 'Pod',
    expected: [
      'Pod app-0: node=a owners=StatefulSet/app phase=Running ready template=v2',
      'Pod app-1: node=b owners=StatefulSet/app phase=Running ready template=v2',
    ],
  },
  {
    title: 'a StatefulSet counts an ended pod that a finalizer keeps',
    script: { kind: 'StatefulSet', spec: {}, steps: [{ do: 'add finalizer', pod: 0 }] },
    about: 'StatefulSet',
    expected: ['StatefulSet app: availableReplicas=0 collisionCount=0 currentRevision=v1 replicas=1 updateRevision=v1'],
  },
  {
    title: 'a DaemonSet replaces an ended pod that a finalizer keeps',
    script: { kind: 'DaemonSet', spec: {}, steps: [{ do: 'add finalizer', pod: 1 }] },
    about: 'Pod for-b',
    expected: [
      'Pod for-b: deleting finalizers=example.com/hold grace=0 node=b owners=DaemonSet/app phase=Failed template=v1',
      'Pod for-b: node=b owners=DaemonSet/app phase=Running ready template=v1',
    ],
  },
  {
    title: 'a DaemonSet that is created again keeps the orphaned pods',
    script: {
      kind: 'DaemonSet',
      spec: {},
      steps: [{ do: 'delete workload', propagation: 'Orphan' }, { do: 'template', template: 'v2' }, { do: 'create' }],
    },
    about: 'Pod',
    expected: [
      'Pod for-a: node=a owners=DaemonSet/app phase=Running ready template=v1',
      'Pod for-b: node=b owners=DaemonSet/app phase=Running ready template=v1',
      'Pod for-c: node=c owners=DaemonSet/app phase=Running ready template=v1',
    ],
  },
  {
    title: 'a DaemonSet in deletion keeps its status',
    script: { kind: 'DaemonSet', spec: {}, steps: [{ do: 'delete workload', propagation: 'Foreground', ticks: 0 }] },
    about: 'DaemonSet',
    expected: [
      'DaemonSet app: currentNumberScheduled=3 deleting desiredNumberScheduled=3 finalizers=foregroundDeletion numberAvailable=3 numberMisscheduled=0 numberReady=3 stale updatedNumberScheduled=3',
    ],
  },
  {
    title: 'a NoExecute taint marks a pod that is already terminating',
    script: {
      kind: 'Deployment',
      spec: { replicas: 1 },
      steps: [
        { do: 'hang', pod: 0 },
        { do: 'node', node: 'a', action: 'NoExecute', ticks: 0 },
      ],
    },
    about: 'Pod 1',
    expected: [
      'Pod 1: deleting disruption=DeletionByTaintManager grace=30 hangs node=a owners=ReplicaSet/v1 phase=Running ready template=v1',
    ],
  },
  {
    title: 'a ReplicaSet does not count a terminating pod that it has released',
    script: {
      kind: 'Deployment',
      spec: { replicas: 1 },
      steps: [
        { do: 'hang', pod: 0 },
        { do: 'relabel', pod: 0 },
      ],
    },
    about: 'ReplicaSet',
    expected: [
      'ReplicaSet v1: availableReplicas=1 desired-replicas=1 fullyLabeledReplicas=1 max-replicas=2 owners=Deployment/app readyReplicas=1 replicas=1 revision=1 terminatingReplicas=0 wanted=1',
    ],
  },
  {
    title: "a change of strategy leaves the ReplicaSet's max-replicas",
    script: {
      kind: 'Deployment',
      spec: { replicas: 1 },
      steps: [{ do: 'patch', spec: { strategy: { type: 'Recreate', rollingUpdate: null } } }],
    },
    about: 'ReplicaSet',
    expected: [
      'ReplicaSet v1: availableReplicas=1 desired-replicas=1 fullyLabeledReplicas=1 max-replicas=2 owners=Deployment/app readyReplicas=1 replicas=1 revision=1 terminatingReplicas=0 wanted=1',
    ],
  },
  {
    title: 'a terminating pod on a lost node is not ready',
    script: {
      kind: 'Deployment',
      spec: { replicas: 1 },
      steps: [
        { do: 'hang', pod: 0 },
        { do: 'node', node: 'a', action: 'lose' },
      ],
    },
    about: 'Pod 1',
    expected: [
      'Pod 1: deleting disruption=DeletionByTaintManager grace=30 hangs node=a owners=ReplicaSet/v1 phase=Running template=v1',
    ],
  },
];
