/** The objects that a script creates. */
import {
  daemonSets,
  deployments,
  jobs,
  statefulSets,
  type KubeObject,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Resource,
  type Stored,
} from '@naru/api';
import type { Kind, NodeLetter, Script, Spec, Template } from './script.ts';

/** The name of the workload, its Service and its budget. */
export const NAME = 'app';
/** On a Node, the namespace of the script that it belongs to. */
export const SCRIPT_LABEL = 'example.com/script';
const LETTER_LABEL = 'example.com/letter';
/** Longer than any run, so that only the step `age` makes a pod available. */
export const MIN_READY_SECONDS = 36_000;

export const workloadResources: Readonly<Record<Kind, Resource>> = {
  Deployment: deployments,
  StatefulSet: statefulSets,
  DaemonSet: daemonSets,
  Job: jobs,
};

/** The nodes that a template's pods prefer, best first. This leaves the scheduler no tie to break. */
export const preferences: Readonly<Record<Template, readonly NodeLetter[]>> = {
  v1: ['a', 'b', 'c'],
  v2: ['b', 'c', 'a'],
  v3: ['c', 'a', 'b'],
  crash: ['a', 'c', 'b'],
  pending: ['a', 'b', 'c'],
};

const labels = { app: NAME };
const selector = { matchLabels: labels };
const hasLetter = (letter: string) => ({ matchExpressions: [{ key: LETTER_LABEL, operator: 'In', values: [letter] }] });

export function podTemplate({ kind, pod, spread }: Script, template: Template, namespace: string): Spec {
  const preferred = preferences[template].map((each, i) => ({ weight: 100 - 40 * i, preference: hasLetter(each) }));
  const apart = { topologyKey: LETTER_LABEL, labelSelector: selector, matchLabelKeys: ['pod-template-hash'] };
  const affinity = {
    nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: preferred },
    ...(spread === true && { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [apart] } }),
  };
  // By default, a pod would stay on a lost node for five minutes.
  const toleration = { key: 'node.kubernetes.io/unreachable', operator: 'Exists', effect: 'NoExecute' };
  // A DaemonSet creates no pod for a node that its selector excludes.
  const resources = template === 'pending' ? { requests: { cpu: '10000' } } : {};
  return {
    metadata: { labels },
    spec: {
      automountServiceAccountToken: false,
      nodeSelector: { [SCRIPT_LABEL]: namespace },
      ...(kind !== 'DaemonSet' && { affinity }),
      tolerations: [{ ...toleration, tolerationSeconds: 1 }],
      containers: [{ name: NAME, image: template, ports: [{ name: 'http', containerPort: 8080 }], resources }],
      ...pod,
    },
  };
}

const claimTemplate = {
  metadata: { name: 'data' },
  spec: { accessModes: ['ReadWriteOnce'], storageClassName: '', resources: { requests: { storage: '1Gi' } } },
};

/** The spec of a script's workload at its start. */
export function initialSpec(script: Script, namespace: string): Spec {
  const ofKind = {
    Deployment: { selector, progressDeadlineSeconds: 2 * MIN_READY_SECONDS },
    StatefulSet: { selector, serviceName: NAME, volumeClaimTemplates: [claimTemplate] },
    DaemonSet: { selector },
    Job: {},
  };
  return { ...ofKind[script.kind], template: podTemplate(script, script.template ?? 'v1', namespace), ...script.spec };
}

export const budgetSpec = (spec: Spec): Spec => ({ selector, ...spec });
export const serviceSpec = (spec: Spec): Spec => ({
  selector: labels,
  ports: [{ port: 80, targetPort: 'http' }],
  ...spec,
});

export function newObject(resource: Resource, metadata: KubeObject['metadata'], rest: Spec = {}): KubeObject {
  const { group, version, kind } = resource;
  return { apiVersion: group === '' ? version : `${group}/${version}`, kind, metadata, ...rest };
}

/** Each node is a zone of its own, so that no script changes the eviction rate of another. */
export function newNode(namespace: string, letter: NodeLetter, status: Node['status']): Node {
  const name = `${namespace}-${letter}`;
  const own = { [SCRIPT_LABEL]: namespace, [LETTER_LABEL]: letter, 'topology.kubernetes.io/zone': name };
  const capacity = { cpu: '1000', memory: '1000Gi', pods: '100' };
  return { apiVersion: 'v1', kind: 'Node', metadata: { name, labels: own }, status: { capacity, ...status } };
}

/** A local volume for a StatefulSet's claim, on the node that its ordinal selects. */
export function newVolume({ metadata, spec }: Stored<PersistentVolumeClaim>): PersistentVolume {
  const { name, namespace = '', uid } = metadata;
  const letter = preferences.v1[Number(name.split('-').at(-1)) % preferences.v1.length] ?? '';
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name: `pv-${uid}` },
    spec: {
      accessModes: spec?.accessModes ?? [],
      capacity: { storage: '1Gi' },
      claimRef: { name, namespace, uid },
      local: { path: '/data' },
      nodeAffinity: { required: { nodeSelectorTerms: [hasLetter(letter)] } },
    },
  };
}
