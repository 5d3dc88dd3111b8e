/** Quota admission of updates, subresources and ResourceClaims. No controller runs, so usage only grows. */
import type { CorpusRequest, Json } from './request.ts';

export const QUOTA_NAMESPACE = 'quotas';

const core = `/api/v1/namespaces/${QUOTA_NAMESPACE}`;
const resourceClaims = `/apis/resource.k8s.io/v1/namespaces/${QUOTA_NAMESPACE}/resourceclaims`;
const type = 'application/merge-patch+json';

const create = (path: string, kind: string, name: string, spec: Json): CorpusRequest => ({
  name: `quota: create the ${kind} ${name}`,
  method: 'POST',
  path,
  body: { apiVersion: kind === 'ResourceClaim' ? 'resource.k8s.io/v1' : 'v1', kind, metadata: { name }, spec },
});

/** Only the message of a refusal is compared. */
const patch = (name: string, path: string, body: Json): CorpusRequest => ({
  name: `quota: ${name}`,
  method: 'PATCH',
  path: `${core}/${path}`,
  type,
  body,
  part: ['message'],
});

function quota(name: string, hard: Json, scopes: Json = {}): CorpusRequest[] {
  const used = Object.fromEntries(Object.keys(hard).map((resource) => [resource, '0']));
  return [
    create(`${core}/resourcequotas`, 'ResourceQuota', name, { hard, ...scopes }),
    patch(`count ${name}`, `resourcequotas/${name}/status`, { status: { hard, used } }),
  ];
}

const usage = (name: string, when: string): CorpusRequest => ({
  name: `quota: the usage of ${name} ${when}`,
  method: 'GET',
  path: `${core}/resourcequotas/${name}`,
  part: ['status', 'used'],
});

const ofClass = (name: string): Json => ({
  scopeSelector: { matchExpressions: [{ scopeName: 'VolumeAttributesClass', operator: 'In', values: [name] }] },
});
const containers = (cpu: string): Json[] => [{ name: 'c', image: 'i', resources: { requests: { cpu } } }];
const pod = (name: string, spec: Json): CorpusRequest => ({
  ...create(`${core}/pods`, 'Pod', name, spec),
  part: ['message'],
});
const volumeClaim = (name: string, storage: string): CorpusRequest[] => [
  create(`${core}/persistentvolumeclaims`, 'PersistentVolumeClaim', name, {
    accessModes: ['ReadWriteOnce'],
    resources: { requests: { storage } },
  }),
  patch(`bind ${name}`, `persistentvolumeclaims/${name}/status`, { status: { phase: 'Bound' } }),
];
const deviceClaim = (name: string, ...requests: Json[]): CorpusRequest =>
  create(resourceClaims, 'ResourceClaim', name, {
    devices: { requests: requests.map((request, i) => ({ name: `r${i}`, ...request })) },
  });
const devices = (deviceClassName: string, count: number): Json => ({ deviceClassName, count });
const deadline = { spec: { activeDeadlineSeconds: 100 } };
const gold = { spec: { volumeAttributesClassName: 'gold' } };

export const quotaRequests: readonly CorpusRequest[] = [
  ...quota('terminating', { pods: '1', 'requests.cpu': '1' }, { scopes: ['Terminating'] }),
  ...quota('all', { pods: '9', 'requests.storage': '3Gi' }),
  ...quota('gold', { persistentvolumeclaims: '1', 'requests.storage': '9Gi' }, ofClass('gold')),
  ...quota('devices', {
    'count/resourceclaims.resource.k8s.io': '9',
    'gpu.deviceclass.resource.k8s.io/devices': '8',
    'nic.deviceclass.resource.k8s.io/devices': '40',
  }),
  ...quota('last', { secrets: '0' }),
  {
    name: 'quota: wait for the last quota',
    method: 'POST',
    path: `${core}/secrets?dryRun=All`,
    body: { apiVersion: 'v1', kind: 'Secret', metadata: { name: 's' } },
    until: ({ body }) => JSON.stringify(body).includes('exceeded quota'),
  },

  pod('a', { containers: containers('300m') }),
  pod('b', { containers: containers('300m') }),
  pod('no-requests', { containers: [{ name: 'c', image: 'i' }] }),
  patch('a pod without requests enters a scope', 'pods/no-requests', deadline),
  patch('a pod enters a scope', 'pods/a', deadline),
  patch('a pod stays in a scope', 'pods/a', { spec: { activeDeadlineSeconds: 50 } }),
  patch('a pod enters a full scope', 'pods/b', deadline),
  patch('resize a pod', 'pods/a/resize', { spec: { containers: containers('500m') } }),
  patch('resize a pod beyond the quota', 'pods/a/resize', { spec: { containers: containers('2') } }),
  usage('terminating', 'after the updates'),
  pod('pod-level', {
    ...deadline.spec,
    containers: [{ name: 'c', image: 'i' }],
    resources: { requests: { memory: '1Gi' } },
  }),

  ...volumeClaim('a', '1Gi'),
  ...volumeClaim('b', '1500m'),
  usage('all', 'with a fraction of a byte'),
  patch('a claim enters a scope', 'persistentvolumeclaims/a', gold),
  patch('a claim enters a full scope', 'persistentvolumeclaims/b', gold),
  patch('a status enters a full scope', 'persistentvolumeclaims/b/status', {
    status: { currentVolumeAttributesClassName: 'gold' },
  }),
  patch('a status allocates beyond the quota', 'persistentvolumeclaims/a/status', {
    status: { allocatedResources: { storage: '4Gi' } },
  }),
  usage('gold', 'after the updates'),
  usage('all', 'after the updates'),

  deviceClaim('exact', { exactly: { deviceClassName: 'gpu' } }, { exactly: devices('gpu', 2) }),
  deviceClaim('all', { exactly: { deviceClassName: 'nic', allocationMode: 'All' } }),
  deviceClaim('prioritized', {
    firstAvailable: [devices('gpu', 2), devices('gpu', 4), devices('nic', 1)].map((each, i) => ({
      name: `s${i}`,
      ...each,
    })),
  }),
  deviceClaim('too-many', { exactly: devices('gpu', 2) }),
  usage('devices', 'after the claims'),

  // A quota that has no usage yet, and that existing pods do not satisfy.
  create(`${core}/resourcequotas`, 'ResourceQuota', 'memory', { hard: { 'limits.memory': '1Gi' } }),
  patch('a quota without a status', 'pods/a/resize', { spec: { containers: containers('600m') } }),
  patch('give it no usage', 'resourcequotas/memory/status', { status: { hard: { 'limits.memory': '1Gi' } } }),
  {
    ...patch('lower a request', 'pods/a/resize?dryRun=All', { spec: { containers: containers('100m') } }),
    until: ({ status }) => status === 403,
  },
  patch('label a pod that violates a quota', 'pods/a', { metadata: { labels: { a: 'b' } } }),
];
