/** The scenario: objects of every kind that a controller manages, and the changes that users make to them. */
import { signingRequestFor } from '@naru/testkit';
import type { Change } from './control-plane.ts';

type Fields = Readonly<Record<string, unknown>>;

export interface Phase {
  readonly name: string;
  readonly changes: readonly Change[];
}

const NAMESPACE = 'lab';

interface Place {
  readonly apiVersion: string;
  readonly resource: string;
  readonly namespace?: string;
}

const places = {
  Namespace: { apiVersion: 'v1', resource: 'namespaces' },
  Node: { apiVersion: 'v1', resource: 'nodes' },
  PersistentVolume: { apiVersion: 'v1', resource: 'persistentvolumes' },
  StorageClass: { apiVersion: 'storage.k8s.io/v1', resource: 'storageclasses' },
  ClusterRole: { apiVersion: 'rbac.authorization.k8s.io/v1', resource: 'clusterroles' },
  CertificateSigningRequest: { apiVersion: 'certificates.k8s.io/v1', resource: 'certificatesigningrequests' },
  PersistentVolumeClaim: { apiVersion: 'v1', resource: 'persistentvolumeclaims', namespace: NAMESPACE },
  Pod: { apiVersion: 'v1', resource: 'pods', namespace: NAMESPACE },
  ReplicationController: { apiVersion: 'v1', resource: 'replicationcontrollers', namespace: NAMESPACE },
  ResourceQuota: { apiVersion: 'v1', resource: 'resourcequotas', namespace: NAMESPACE },
  Secret: { apiVersion: 'v1', resource: 'secrets', namespace: NAMESPACE },
  ConfigMap: { apiVersion: 'v1', resource: 'configmaps', namespace: NAMESPACE },
  Service: { apiVersion: 'v1', resource: 'services', namespace: NAMESPACE },
  Endpoints: { apiVersion: 'v1', resource: 'endpoints', namespace: NAMESPACE },
  Deployment: { apiVersion: 'apps/v1', resource: 'deployments', namespace: NAMESPACE },
  ReplicaSet: { apiVersion: 'apps/v1', resource: 'replicasets', namespace: NAMESPACE },
  StatefulSet: { apiVersion: 'apps/v1', resource: 'statefulsets', namespace: NAMESPACE },
  DaemonSet: { apiVersion: 'apps/v1', resource: 'daemonsets', namespace: NAMESPACE },
  Job: { apiVersion: 'batch/v1', resource: 'jobs', namespace: NAMESPACE },
  CronJob: { apiVersion: 'batch/v1', resource: 'cronjobs', namespace: NAMESPACE },
  PodDisruptionBudget: { apiVersion: 'policy/v1', resource: 'poddisruptionbudgets', namespace: NAMESPACE },
  HorizontalPodAutoscaler: { apiVersion: 'autoscaling/v2', resource: 'horizontalpodautoscalers', namespace: NAMESPACE },
} as const satisfies Readonly<Record<string, Place>>;
type Kind = keyof typeof places;

function pathOf(kind: Kind, namespace?: string): string {
  const { apiVersion, resource, namespace: usual }: Place = places[kind];
  const within = usual === undefined ? '' : `/namespaces/${namespace ?? usual}`;
  return `/${apiVersion === 'v1' ? 'api' : 'apis'}/${apiVersion}${within}/${resource}`;
}

/** `name` may be `namespace/name`. */
function split(name: string): { readonly name: string; readonly namespace?: string } {
  const [first = '', second] = name.split('/');
  return second === undefined ? { name: first } : { namespace: first, name: second };
}

function create(kind: Kind, at: string, fields: Fields = {}): Change {
  const { name, namespace } = split(at);
  const { metadata, ...rest } = fields as { readonly metadata?: Fields };
  const body = { apiVersion: places[kind].apiVersion, kind, metadata: { name, ...metadata }, ...rest };
  return { method: 'POST', path: pathOf(kind, namespace), body };
}

function patch(kind: Kind, at: string, body: Fields, subresource = ''): Change {
  const { name, namespace } = split(at);
  return { method: 'PATCH', path: `${pathOf(kind, namespace)}/${name}${subresource}`, body };
}

function remove(kind: Kind, at: string, propagationPolicy?: 'Foreground' | 'Orphan'): Change {
  const { name, namespace } = split(at);
  const body = propagationPolicy === undefined ? {} : { body: { propagationPolicy } };
  return { method: 'DELETE', path: `${pathOf(kind, namespace)}/${name}`, ...body };
}

const labels = (app: string): Fields => ({ app });
const selecting = (app: string): Fields => ({ selector: { matchLabels: labels(app) } });

interface PodOptions {
  readonly image?: string;
  /** Of the hollow kubelet: `runs-for`, `exit-code`, `ready-after`. */
  readonly life?: Readonly<Record<string, string>>;
  readonly spec?: Fields;
  readonly container?: Fields;
}

const requested = { resources: { requests: { cpu: '1m' } } };

function template(app: string, { image = 'app:1', life = {}, spec, container }: PodOptions = {}): Fields {
  const annotations = Object.fromEntries(
    Object.entries(life).map(([name, value]) => [`hollow.naru.dev/${name}`, value]),
  );
  return {
    metadata: { labels: labels(app), ...(Object.keys(annotations).length === 0 ? {} : { annotations }) },
    spec: {
      terminationGracePeriodSeconds: 0,
      ...spec,
      containers: [{ name: 'app', image, ...requested, ...container }],
    },
  };
}

function workload(kind: Kind, app: string, spec: Fields, pod?: PodOptions): Change {
  return create(kind, app, { spec: { ...selecting(app), template: template(split(app).name, pod), ...spec } });
}

function job(name: string, spec: Fields, pod: PodOptions = {}): Change {
  const restartPolicy = { restartPolicy: 'Never', ...pod.spec };
  return create('Job', name, { spec: { template: template(name, { ...pod, spec: restartPolicy }), ...spec } });
}

const image = (name: string, container: Fields = requested): Fields => ({
  spec: { template: { spec: { containers: [{ name: 'app', image: name, ...container }] } } },
});
const requests = (storage: string): Fields => ({ resources: { requests: { storage } } });

function volume(name: string, storage: string, spec: Fields = {}): Change {
  return create('PersistentVolume', name, {
    spec: {
      capacity: { storage },
      accessModes: ['ReadWriteOnce'],
      persistentVolumeReclaimPolicy: 'Retain',
      storageClassName: 'manual',
      hostPath: { path: `/nowhere/${name}` },
      ...spec,
    },
  });
}

function claim(name: string, storage: string, spec: Fields = {}): Change {
  const accessModes = ['ReadWriteOnce'];
  return create('PersistentVolumeClaim', name, {
    spec: { accessModes, storageClassName: 'manual', ...requests(storage), ...spec },
  });
}

function service(name: string, spec: Fields): Change {
  return create('Service', name, { spec: { ports: [{ port: 80, targetPort: 8080 }], ...spec } });
}

const cpu = { type: 'Resource', resource: { name: 'cpu', target: { type: 'Utilization', averageUtilization: 50 } } };
function autoscaler(name: string, target: string, spec: Fields = {}): Change {
  const scaleTargetRef = { apiVersion: 'apps/v1', kind: 'Deployment', name: target };
  return create('HorizontalPodAutoscaler', name, {
    spec: { scaleTargetRef, minReplicas: 2, maxReplicas: 5, metrics: [cpu], ...spec },
  });
}

const topologyMode = 'service.kubernetes.io/topology-mode';
function topologyAware(name: string, app: string, annotations: Fields = {}, spec: Fields = {}): Change {
  const metadata = { annotations: { [topologyMode]: 'Auto', ...annotations } };
  return create('Service', name, { metadata, spec: { selector: labels(app), ports: [{ port: 80 }], ...spec } });
}

const inZone = (node: string, zone: string): Change =>
  patch('Node', node, { metadata: { labels: { 'topology.kubernetes.io/zone': zone } } });

function budget(name: string, app: string, spec: Fields): Change {
  return create('PodDisruptionBudget', name, { spec: { ...selecting(app), ...spec } });
}

const longAgo = '2020-01-01T00:00:00Z';
const failing = { 'exit-code': '1' };

/** On the node that others avoid; `onNode2` with further tolerations. */
const onNode2 = (...tolerations: readonly Fields[]): PodOptions => ({
  spec: {
    nodeSelector: { 'kubernetes.io/hostname': 'node-2' },
    tolerations: [{ key: 'reserved', operator: 'Exists' }, ...tolerations],
  },
});

const prepared: readonly Change[] = [
  ...['lab', 'tight', 'doomed'].map((name) => create('Namespace', name)),
  inZone('node-1', 'a'),
  inZone('node-2', 'b'),
  create('ResourceQuota', 'tight/pods', { spec: { hard: { pods: '1', 'count/deployments.apps': '2' } } }),
  create('ResourceQuota', 'all', {
    spec: {
      hard: {
        pods: '500',
        'requests.cpu': '100',
        services: '50',
        'count/jobs.batch': '40',
        persistentvolumeclaims: '30',
      },
    },
  }),
  create('ResourceQuota', 'best-effort', { spec: { hard: { pods: '500' }, scopes: ['BestEffort'] } }),

  create('StorageClass', 'late', {
    provisioner: 'kubernetes.io/no-provisioner',
    volumeBindingMode: 'WaitForFirstConsumer',
  }),
  create('StorageClass', 'db', {
    provisioner: 'kubernetes.io/no-provisioner',
    volumeBindingMode: 'WaitForFirstConsumer',
  }),
  create('StorageClass', 'elsewhere', { provisioner: 'disks.example.org' }),
  ...['1', '2', '3'].map((i) => volume(`disk-${i}`, '1Gi', { storageClassName: 'db' })),
  volume('small', '1Gi'),
  volume('large', '5Gi'),
  volume('kept', '1Gi', { storageClassName: 'kept' }),
  volume('late', '1Gi', { storageClassName: 'late' }),
];

const created: readonly Change[] = [
  claim('medium', '2Gi'),
  claim('huge', '100Gi'),
  claim('kept', '1Gi', { storageClassName: 'kept' }),
  claim('late', '1Gi', { storageClassName: 'late' }),
  claim('late-used', '1Gi', { storageClassName: 'late' }),
  claim('elsewhere', '1Gi', { storageClassName: 'elsewhere' }),
  claim('of-volume', '1Gi', { volumeName: 'small' }),
  workload('Deployment', 'web', { replicas: 3 }, { container: { resources: { requests: { cpu: '100m' } } } }),
  workload('Deployment', 'recreated', { replicas: 2, strategy: { type: 'Recreate' } }),
  workload('Deployment', 'paused', { replicas: 2, paused: true }),
  workload('Deployment', 'stuck', { replicas: 1, progressDeadlineSeconds: 2 }, { life: { 'ready-after': '1h' } }),
  workload(
    'Deployment',
    'large',
    { replicas: 1 },
    { container: { resources: { requests: { cpu: '99', memory: '90Ti' } } } },
  ),
  workload('Deployment', 'surging', {
    replicas: 4,
    minReadySeconds: 1,
    revisionHistoryLimit: 0,
    strategy: { rollingUpdate: { maxSurge: '50%', maxUnavailable: 0 } },
  }),
  workload('Deployment', 'foreground', { replicas: 1 }),
  workload('Deployment', 'orphaning', { replicas: 1 }),
  create('Deployment', 'tight/two', { spec: { ...selecting('two'), replicas: 2, template: template('two') } }),
  create('Deployment', 'doomed/web', { spec: { ...selecting('web'), replicas: 2, template: template('web') } }),
  create('ConfigMap', 'doomed/settings', { data: { a: 'b' } }),
  workload('ReplicaSet', 'replicas', { replicas: 2 }),
  ...[1, 2, 3, 4, 7].map((replicas) => workload('ReplicaSet', `count${replicas}`, { replicas })),
  create('ReplicationController', 'controlled', {
    spec: { replicas: 2, selector: labels('controlled'), template: template('controlled') },
  }),

  workload(
    'StatefulSet',
    'db',
    {
      replicas: 3,
      serviceName: 'db',
      updateStrategy: { rollingUpdate: { partition: 2 } },
      persistentVolumeClaimRetentionPolicy: { whenScaled: 'Delete', whenDeleted: 'Retain' },
      volumeClaimTemplates: [
        {
          metadata: { name: 'data' },
          spec: { accessModes: ['ReadWriteOnce'], storageClassName: 'db', ...requests('1Gi') },
        },
      ],
    },
    { container: { volumeMounts: [{ name: 'data', mountPath: '/data' }] } },
  ),
  workload('StatefulSet', 'parallel', {
    replicas: 3,
    serviceName: 'parallel',
    podManagementPolicy: 'Parallel',
    ordinals: { start: 5 },
    minReadySeconds: 1,
  }),
  workload('StatefulSet', 'by-hand', { replicas: 1, serviceName: 'by-hand', updateStrategy: { type: 'OnDelete' } }),

  workload('DaemonSet', 'agent', {}, { spec: { hostNetwork: true } }),
  // Upstream finds its revision only if the API server escapes the ampersands as Go does.
  workload('DaemonSet', 'agent-by-hand', { updateStrategy: { type: 'OnDelete' } }, { container: { args: ['a && b'] } }),
  workload('DaemonSet', 'nowhere', {}, { spec: { nodeSelector: { disk: 'ssd' } } }),
  workload(
    'DaemonSet',
    'tolerant',
    { minReadySeconds: 1 },
    {
      spec: {
        tolerations: [
          { key: 'reserved', operator: 'Exists' },
          { key: 'node.kubernetes.io/not-ready', operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 600 },
        ],
        affinity: {
          nodeAffinity: {
            requiredDuringSchedulingIgnoredDuringExecution: {
              nodeSelectorTerms: [
                { matchExpressions: [{ key: 'kubernetes.io/os', operator: 'In', values: ['linux'] }] },
              ],
            },
          },
        },
      },
    },
  ),

  workload('Deployment', 'driven-out', { replicas: 2 }, onNode2()),
  create(
    'Pod',
    'driven-out-late',
    template(
      'driven-out-late',
      onNode2({ key: 'broken', operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 1 }),
    ),
  ),
  workload('ReplicaSet', 'staying', { replicas: 1 }, onNode2({ key: 'broken', operator: 'Exists' })),
  job('ended-there', {}, onNode2()),

  job('once', {}),
  job('many', { completions: 4, parallelism: 2 }),
  job('queue', { parallelism: 2 }),
  job('failing', { backoffLimit: 0 }, { life: failing }),
  job('restarting', { backoffLimit: 0 }, { life: failing, spec: { restartPolicy: 'OnFailure' } }),
  job('indexed', { completions: 3, parallelism: 3, completionMode: 'Indexed' }),
  job(
    'indexed-failing',
    { completions: 3, parallelism: 3, completionMode: 'Indexed', backoffLimitPerIndex: 0 },
    { life: failing },
  ),
  job(
    'few-failing',
    { completions: 4, parallelism: 1, completionMode: 'Indexed', backoffLimitPerIndex: 0, maxFailedIndexes: 0 },
    { life: failing },
  ),
  job(
    'judged',
    {
      podFailurePolicy: {
        rules: [{ action: 'FailJob', onExitCodes: { containerName: 'app', operator: 'In', values: [42] } }],
      },
    },
    { life: { 'exit-code': '42' } },
  ),
  job('enough', {
    completions: 3,
    parallelism: 1,
    completionMode: 'Indexed',
    successPolicy: { rules: [{ succeededIndexes: '0' }] },
  }),
  job('late', { activeDeadlineSeconds: 5 }, { life: { 'runs-for': '1h' } }),
  job('suspended', { suspend: true }),
  job('to-be-suspended', { parallelism: 2, completions: 2 }, { life: { 'runs-for': '1h' } }),
  job('short-lived', { ttlSecondsAfterFinished: 1 }),
  job('of-others', { managedBy: 'example.org/controller' }),
  create('CronJob', 'yearly', {
    spec: {
      schedule: '0 0 1 1 *',
      jobTemplate: { spec: { template: template('yearly', { spec: { restartPolicy: 'Never' } }) } },
    },
  }),
  // With an old lastScheduleTime, one Job is due immediately.
  patch('CronJob', 'yearly', { status: { lastScheduleTime: longAgo } }, '/status'),

  create('Pod', 'alone', template('alone')),
  ...['unmanaged', 'spared', 'twice'].map((name) => create('Pod', name, template(name))),
  create('Pod', 'waiting', template('waiting', { life: { 'ready-after': '1h' } })),
  create(
    'Pod',
    'with-claim',
    template('with-claim', {
      spec: {
        volumes: [
          { name: 'a', persistentVolumeClaim: { claimName: 'late-used' } },
          { name: 'b', persistentVolumeClaim: { claimName: 'kept' } },
        ],
      },
    }),
  ),
  create(
    'Pod',
    'with-ephemeral',
    template('with-ephemeral', {
      spec: {
        volumes: [
          {
            name: 'a',
            ephemeral: {
              volumeClaimTemplate: {
                spec: { accessModes: ['ReadWriteOnce'], storageClassName: 'elsewhere', ...requests('1Gi') },
              },
            },
          },
        ],
      },
    }),
  ),
  create(
    'Pod',
    'without-claim',
    template('without-claim', { spec: { volumes: [{ name: 'a', persistentVolumeClaim: { claimName: 'none' } }] } }),
  ),
  create('Pod', 'without-node', template('without-node', { spec: { nodeSelector: { disk: 'ssd' } } })),
  create('Pod', 'gated', template('gated', { spec: { schedulingGates: [{ name: 'example.org/gate' }] } })),
  create('ConfigMap', 'of-nobody', {
    metadata: {
      ownerReferences: [
        { apiVersion: 'v1', kind: 'Secret', name: 'gone', uid: '11111111-1111-4111-8111-111111111111' },
      ],
    },
  }),

  service('web', { selector: labels('web') }),
  service('headless', { selector: labels('db'), clusterIP: 'None' }),
  service('two-ports', {
    selector: labels('recreated'),
    ports: [
      { name: 'http', port: 80 },
      { name: 'https', port: 443, targetPort: 8443, appProtocol: 'https' },
    ],
  }),
  service('not-ready', { selector: labels('waiting'), publishNotReadyAddresses: true }),
  service('waiting', { selector: labels('waiting') }),
  service('nobody', { selector: labels('nobody') }),
  service('named-port', { selector: labels('web'), ports: [{ port: 80, targetPort: 'http' }] }),
  service('near', { selector: labels('web'), trafficDistribution: 'PreferClose' }),
  service('balanced', { selector: labels('web'), type: 'LoadBalancer' }),
  service('without-selector', {}),
  create('Endpoints', 'without-selector', { subsets: [{ addresses: [{ ip: '192.0.2.7' }], ports: [{ port: 8080 }] }] }),

  create('Secret', 'token', {
    metadata: { annotations: { 'kubernetes.io/service-account.name': 'default' } },
    type: 'kubernetes.io/service-account-token',
  }),
  create('ClusterRole', 'sum', {
    aggregationRule: { clusterRoleSelectors: [{ matchLabels: { sum: 'yes' } }] },
    rules: [],
  }),
  create('ClusterRole', 'part', {
    metadata: { labels: { sum: 'yes' } },
    rules: [{ apiGroups: [''], resources: ['pods'], verbs: ['get'] }],
  }),
];

const watched: readonly Change[] = [
  create('PodDisruptionBudget', 'web', { spec: { ...selecting('web'), minAvailable: 2 } }),
  create('PodDisruptionBudget', 'db', { spec: { ...selecting('db'), maxUnavailable: '30%' } }),
  create('PodDisruptionBudget', 'nobody', { spec: { ...selecting('nobody'), minAvailable: 1 } }),
  create('PodDisruptionBudget', 'alone', { spec: { ...selecting('alone'), maxUnavailable: 1 } }),
  create('PodDisruptionBudget', 'jobs', { spec: { ...selecting('to-be-suspended'), maxUnavailable: 1 } }),
  budget('no-limit', 'count1', {}),
  budget('none-needed', 'count2', { minAvailable: 0 }),
  budget('all-needed', 'count3', { minAvailable: '100%' }),
  budget('none-spare', 'count4', { maxUnavailable: 0 }),
  budget('all-spare', 'count7', { maxUnavailable: '100%', unhealthyPodEvictionPolicy: 'AlwaysAllow' }),
  budget('unmanaged', 'unmanaged', { minAvailable: '50%' }),
  budget('finished', 'once', { minAvailable: 1 }),
  budget('of-daemons', 'tolerant', { minAvailable: '50%' }),
  budget('spared', 'spared', { minAvailable: 0 }),
  budget('twice', 'twice', { minAvailable: 1 }),
  budget('twice-more', 'twice', { minAvailable: 0 }),
  create('PodDisruptionBudget', 'no-selector', {
    metadata: { finalizers: ['example.org/keep'] },
    spec: { minAvailable: 1 },
  }),
  create('PodDisruptionBudget', 'tight/everything', { spec: { selector: {}, maxUnavailable: 1 } }),
  ...[1, 2, 3, 4, 7].map((replicas) => topologyAware(`count${replicas}`, `count${replicas}`)),
  topologyAware('annotation-wins', 'count4', {}, { trafficDistribution: 'PreferClose' }),
  topologyAware('older-wins', 'count4', { 'service.kubernetes.io/topology-aware-hints': 'Disabled' }),
  autoscaler('web', 'web'),
  autoscaler('missing', 'missing'),
  autoscaler('raised', 'orphaning', { minReplicas: 2 }),
  autoscaler('external', 'recreated', {
    metrics: [
      { type: 'External', external: { metric: { name: 'queue' }, target: { type: 'Value', value: '5' } } },
      cpu,
      { type: 'Pods', pods: { metric: { name: 'requests' }, target: { type: 'AverageValue', averageValue: '5' } } },
    ],
  }),
  autoscaler('object', 'surging', {
    metrics: [
      {
        type: 'Object',
        object: {
          metric: { name: 'hits' },
          describedObject: { apiVersion: 'v1', kind: 'Service', name: 'web' },
          target: { type: 'Value', value: '5' },
        },
      },
    ],
  }),
  autoscaler('container', 'paused', {
    metrics: [
      {
        type: 'ContainerResource',
        containerResource: { name: 'memory', container: 'app', target: { type: 'AverageValue', averageValue: '5' } },
      },
    ],
  }),
  create(
    'Pod',
    'apart',
    template('apart', {
      spec: {
        affinity: {
          podAntiAffinity: {
            requiredDuringSchedulingIgnoredDuringExecution: [
              { topologyKey: 'kubernetes.io/os', labelSelector: { matchLabels: labels('web') } },
            ],
          },
        },
      },
    }),
  ),
];

const changed: readonly Change[] = [
  patch('Deployment', 'web', {
    metadata: { annotations: { 'kubernetes.io/change-cause': 'second' } },
    ...image('app:2'),
  }),
  patch('Deployment', 'recreated', image('app:2')),
  patch('Deployment', 'paused', image('app:2')),
  patch('Deployment', 'surging', image('app:2')),
  remove('Deployment', 'foreground', 'Foreground'),
  remove('Deployment', 'orphaning', 'Orphan'),
  patch('ReplicaSet', 'replicas', { spec: { replicas: 1 } }),
  patch('StatefulSet', 'db', image('app:2')),
  patch('StatefulSet', 'parallel', { spec: { replicas: 1 } }),
  // Their pods are refused: the quota asks for requests.
  patch('StatefulSet', 'by-hand', image('app:2', {})),
  patch('DaemonSet', 'agent', image('app:2', {})),
  patch('DaemonSet', 'agent-by-hand', image('app:2')),
  patch('Job', 'suspended', { spec: { suspend: false } }),
  patch('Job', 'to-be-suspended', { spec: { suspend: true } }),
  remove('Job', 'many'),
  remove('Namespace', 'doomed'),
  remove('PersistentVolumeClaim', 'kept'),
  remove('PersistentVolumeClaim', 'medium'),
  remove('PersistentVolume', 'small'),
  patch('Service', 'waiting', { spec: { selector: labels('alone') } }),
  remove('Service', 'nobody'),
  patch('PodDisruptionBudget', 'web', { spec: { minAvailable: 3 } }),
  remove('PodDisruptionBudget', 'no-selector'),
  patch('PodDisruptionBudget', 'spared', { status: { disruptedPods: { spared: longAgo } } }, '/status'),
  patch(
    'Pod',
    'unmanaged',
    {
      status: {
        conditions: [{ type: 'DisruptionTarget', status: 'True', reason: 'Gone', lastTransitionTime: longAgo }],
      },
    },
    '/status',
  ),
  patch('Service', 'annotation-wins', { metadata: { annotations: { [topologyMode]: null } } }),
  // When a zone changes, upstream looks again only at Services that have hints.
  ...['count1', 'count3'].map((name) => remove('Service', name)),
  patch('Pod', 'gated', { spec: { schedulingGates: null } }),
  patch('Node', 'node-1', { metadata: { labels: { disk: 'ssd' } } }),
];

const changedAgain: readonly Change[] = [
  patch('Deployment', 'web', image('app:1')),
  patch('Deployment', 'recreated', { spec: { replicas: 0 } }),
  patch('Deployment', 'paused', { spec: { paused: false } }),
  patch('Deployment', 'surging', { spec: { replicas: 1 } }),
  patch('StatefulSet', 'db', { spec: { replicas: 2, updateStrategy: { rollingUpdate: { partition: 0 } } } }),
  remove('StatefulSet', 'parallel'),
  remove('Pod', 'by-hand-0'),
  // The ReplicaSet has one too many then.
  patch('Pod', 'alone', {
    metadata: { labels: { app: 'replicas' }, annotations: { 'controller.kubernetes.io/pod-deletion-cost': '-1' } },
  }),
  patch('Job', 'to-be-suspended', { spec: { suspend: false } }),
  remove('Pod', 'with-claim'),
  inZone('node-2', 'a'),
  patch('Node', 'node-2', {
    spec: {
      taints: [
        { key: 'reserved', value: 'yes', effect: 'NoSchedule' },
        { key: 'broken', effect: 'NoExecute' },
      ],
    },
  }),
];

const certificateRequests = {
  jane: { signerName: 'kubernetes.io/kube-apiserver-client', usages: ['client auth'] },
  'no-kubelet': { signerName: 'kubernetes.io/kubelet-serving', usages: ['server auth'] },
  'of-others': { signerName: 'example.org/signer', usages: ['client auth'] },
  undecided: { signerName: 'kubernetes.io/kube-apiserver-client', usages: ['client auth'] },
} as const;

function approve(name: string): Change {
  const approved = { type: 'Approved', status: 'True', reason: 'Known', message: 'we know them' };
  return patch('CertificateSigningRequest', name, { status: { conditions: [approved] } }, '/approval');
}

/** The phases in order. Each begins once the previous one has settled. */
export async function newPhases(): Promise<readonly Phase[]> {
  const request = await signingRequestFor([{ O: ['devs'] }, { CN: ['jane'] }]);
  const requested = Object.entries(certificateRequests).map(([name, spec]) =>
    create('CertificateSigningRequest', name, { spec: { request, ...spec } }),
  );
  const approved = ['jane', 'no-kubelet', 'of-others'].map(approve);
  return [
    { name: 'prepared', changes: [...prepared, ...requested] },
    { name: 'created', changes: [...created, ...approved] },
    { name: 'watched', changes: watched },
    { name: 'changed', changes: changed },
    { name: 'changed again', changes: changedAgain },
  ];
}
