/**
 * Pod specs whose validity depends on several fields. pod-rules.test.ts checks the expected errors, and the differential test
 * checks that kube-apiserver agrees.
 */
type Json = Record<string, unknown>;

export interface PodCase {
  readonly name: string;
  readonly spec: Json;
  readonly metadata?: Json;
  /** The field path of the first error; undefined for a valid pod. */
  readonly error?: string;
}

const container = (fields: Json, name = 'c'): Json => ({ name, image: 'i:1', ...fields });
const of = (fields: Json): Json => ({ containers: [container(fields)] });
const sysctl = (name: string): Json => ({ securityContext: { sysctls: [{ name, value: '1' }] } });
const searches = (...names: string[]): Json => ({ dnsConfig: { searches: names } });
const mount = (fields: Json, more: Json = {}): Json => ({
  ...of({ volumeMounts: [{ name: 'v', mountPath: '/v', ...fields }], ...more }),
  volumes: [{ name: 'v', persistentVolumeClaim: { claimName: 'c' } }],
});
const affinity = (term: Json): Json => ({
  affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: 'zone', ...term }] } },
});
const spread = (fields: Json): Json => ({
  topologySpreadConstraints: [{ maxSkew: 1, topologyKey: 'zone', whenUnsatisfiable: 'DoNotSchedule', ...fields }],
});
const projected = (...sources: Json[]): Json => ({ volumes: [{ name: 'v', projected: { sources } }] });
const file = { name: 's', items: [{ key: 'k', path: 'p' }] };
const generic = {
  name: 'v',
  ephemeral: {
    volumeClaimTemplate: { spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } } },
  },
};
const appArmor = (value: string, name = 'c'): Json => ({
  annotations: { [`container.apparmor.security.beta.kubernetes.io/${name}`]: value },
});
const hostProcess = { securityContext: { windowsOptions: { hostProcess: true } } };
const labeled = { labels: { hash: '1', tenant: 'a' } };

const c = 'spec.containers[0]';
const sysctlName = 'spec.securityContext.sysctls[0].name';
const term = 'spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0]';
const valid = undefined;

const rows: readonly (readonly [name: string, spec: Json, error: string | undefined, metadata?: Json])[] = [
  ['a malformed sysctl', sysctl('x-'), sysctlName],
  ['a sysctl with slashes', sysctl('net/ipv4/conf/eth0.1/rp_filter'), valid],
  ['a network sysctl on the host network', { ...sysctl('net.core.somaxconn'), hostNetwork: true }, sysctlName],
  ['an IPC sysctl with host IPC', { ...sysctl('kernel.shmmax'), hostIPC: true }, sysctlName],
  ['a network sysctl with host IPC', { ...sysctl('net.core.somaxconn'), hostIPC: true }, valid],
  [
    'an unmasked /proc with host users',
    of({ securityContext: { procMount: 'Unmasked' } }),
    `${c}.securityContext.procMount`,
  ],
  [
    'an unmasked /proc in a user namespace',
    { ...of({ securityContext: { procMount: 'Unmasked' } }), hostUsers: false },
    valid,
  ],
  [
    'a shared and a host PID namespace',
    { shareProcessNamespace: true, hostPID: true },
    'spec.securityContext.shareProcessNamespace',
  ],
  ['search domains with underscores', searches('_a.b', 'a_b.c.', '.'), valid],
  ['a search domain that ends with an underscore', searches('a_.b'), 'spec.dnsConfig.searches[0]'],
  [
    'a search list that is too long',
    searches(...Array.from({ length: 11 }, () => 'a'.repeat(200))),
    'spec.dnsConfig.searches',
  ],
  [
    "a container limit above the pod's",
    {
      ...of({ resources: { requests: { memory: '1Mi' }, limits: { memory: '100Mi' } } }),
      resources: { limits: { memory: '10Mi' } },
    },
    'spec.resources.containers[0][memory].limits',
  ],
  [
    "a container limit above the pod's, without requests",
    { ...of({ resources: { limits: { memory: '100Mi' } } }), resources: { limits: { memory: '10Mi' } } },
    'spec.resources.requests',
  ],
  [
    "container requests above the pod's",
    { ...of({ resources: { requests: { cpu: '2' } } }), resources: { requests: { cpu: '1' } } },
    'spec.resources.requests[cpu]',
  ],
  [
    'pod-level requests from the containers',
    { ...of({ resources: { requests: { cpu: '100m', memory: '1Mi' } } }), resources: { limits: { cpu: '1' } } },
    valid,
  ],
  [
    'pod-level huge pages from the containers',
    { ...of({ resources: { limits: { cpu: '1', 'hugepages-2Mi': '4Mi' } } }), resources: { limits: { cpu: '1' } } },
    valid,
  ],
  [
    'pod-level ephemeral storage',
    { resources: { limits: { 'ephemeral-storage': '1Gi' } } },
    'spec.resources.limits[ephemeral-storage]',
  ],
  ['huge pages alone', of({ resources: { limits: { 'hugepages-2Mi': '2Mi' } } }), `${c}.resources`],
  [
    'part of a huge page',
    of({ resources: { limits: { cpu: '1', 'hugepages-2Mi': '3Mi' } } }),
    `${c}.resources.limits[hugepages-2Mi]`,
  ],
  ['a claim that the pod lacks', of({ resources: { claims: [{ name: 'gpu' }] } }), `${c}.resources.claims[0]`],
  ['a resource claim without a source', { resourceClaims: [{ name: 'gpu' }] }, 'spec.resourceClaims[0]'],
  [
    'label keys in an affinity term',
    affinity({ labelSelector: {}, matchLabelKeys: ['hash', 'absent'], mismatchLabelKeys: ['tenant'] }),
    valid,
    labeled,
  ],
  ['label keys without a selector', affinity({ matchLabelKeys: ['hash'] }), `${term}.matchLabelKeys`, labeled],
  [
    'a label key that the selector has',
    affinity({ labelSelector: { matchLabels: { hash: '2' } }, matchLabelKeys: ['hash'] }),
    `${term}[0]`,
    labeled,
  ],
  [
    'a label key to match and mismatch',
    affinity({ labelSelector: {}, matchLabelKeys: ['a'], mismatchLabelKeys: ['a'] }),
    `${term}.matchLabelKeys[0]`,
  ],
  [
    'label keys in a spread constraint',
    spread({ labelSelector: { matchLabels: { tenant: 'a' } }, matchLabelKeys: ['hash'] }),
    valid,
    labeled,
  ],
  [
    'a spread label key that the selector has',
    spread({ labelSelector: { matchLabels: { hash: '1' } }, matchLabelKeys: ['hash'] }),
    'spec.topologySpreadConstraints[0][0]',
    labeled,
  ],
  ['a node name and a scheduling gate', { nodeName: 'n', schedulingGates: [{ name: 'g' }] }, 'spec.nodeName'],
  ['a scheduling gate twice', { schedulingGates: [{ name: 'g' }, { name: 'g' }] }, 'spec.schedulingGates[1]'],
  [
    'bidirectional propagation without privileges',
    mount({ mountPropagation: 'Bidirectional' }),
    `${c}.volumeMounts.mountPropagation`,
  ],
  [
    'bidirectional propagation with privileges',
    mount({ mountPropagation: 'Bidirectional' }, { securityContext: { privileged: true } }),
    valid,
  ],
  [
    'a writable recursive read-only mount',
    mount({ recursiveReadOnly: 'Enabled' }),
    `${c}.volumeMounts.recursiveReadOnly`,
  ],
  [
    'a volume as mount and device',
    mount({}, { volumeDevices: [{ name: 'v', devicePath: '/dev/v' }] }),
    `${c}.volumeMounts[0].name`,
  ],
  [
    'an emptyDir as device',
    { ...of({ volumeDevices: [{ name: 'v', devicePath: '/dev/v' }] }), volumes: [{ name: 'v' }] },
    `${c}.volumeDevices[0].name`,
  ],
  ['two projections of one file', projected({ secret: file }, { configMap: file }), 'spec.volumes[0].projected'],
  ['an empty projection', projected({}), valid],
  [
    'the claim of an ephemeral volume',
    { volumes: [generic, { name: 'w', persistentVolumeClaim: { claimName: 'x-v' } }] },
    'spec.volumes[1].persistentVolumeClaim.claimName',
  ],
  [
    'a divisor for another resource',
    of({ env: [{ name: 'A', valueFrom: { resourceFieldRef: { resource: 'limits.cpu', divisor: '1Mi' } } }] }),
    `${c}.env[0].valueFrom.resourceFieldRef.divisor`,
  ],
  ['an AppArmor annotation', {}, valid, appArmor('localhost/p')],
  [
    'an AppArmor annotation for no container',
    {},
    'metadata.annotations[container.apparmor.security.beta.kubernetes.io/d]',
    appArmor('unconfined', 'd'),
  ],
  [
    'an AppArmor annotation against the field',
    of({ securityContext: { appArmorProfile: { type: 'RuntimeDefault' } } }),
    `${c}.securityContext.appArmorProfile.type`,
    appArmor('unconfined'),
  ],
  [
    'a deletion cost that is no number',
    {},
    'metadata.annotations[controller.kubernetes.io/pod-deletion-cost]',
    { annotations: { 'controller.kubernetes.io/pod-deletion-cost': '+1' } },
  ],
  [
    'a user ID on Windows',
    { os: { name: 'windows' }, securityContext: { runAsUser: 1 } },
    'spec.securityContext.runAsUser',
  ],
  [
    'Windows options on Linux',
    { os: { name: 'linux' }, securityContext: { windowsOptions: {} } },
    'spec.securityContext.windowsOptions',
  ],
  ['a host process off the host network', hostProcess, 'spec.hostNetwork'],
  [
    'a host process beside a container',
    { hostNetwork: true, containers: [container(hostProcess), container({}, 'd')] },
    'spec',
  ],
];

export const podCases: readonly PodCase[] = rows.map(([name, spec, error, metadata]) => ({
  name,
  spec: { containers: [container({})], ...spec },
  ...(metadata === undefined ? {} : { metadata }),
  ...(error === undefined ? {} : { error }),
}));

export interface PodUpdateCase extends PodCase {
  /** The status that the pod has before the update. */
  readonly status?: Json;
  readonly subresource: '' | 'status' | 'resize' | 'ephemeralcontainers';
  /** A JSON merge patch. */
  readonly patch: Json;
}

const status = (name: string, fields: Json, error?: string, more: Partial<PodUpdateCase> = {}): PodUpdateCase => ({
  name,
  spec: of({}),
  subresource: 'status',
  patch: { status: fields },
  ...(error === undefined ? {} : { error }),
  ...more,
});
const inState = (state: Json): Json => ({
  containerStatuses: [{ name: 'c', image: 'i:1', imageID: '', ready: false, restartCount: 0, state }],
});
const restart = (restartPolicy: string, exitCode: number, error?: string): PodUpdateCase =>
  status(`restart after exit code ${exitCode} with ${restartPolicy}`, inState({ running: {} }), error, {
    spec: { ...of({}), restartPolicy },
    status: inState({ terminated: { exitCode } }),
  });
const requiring = (...keys: string[][]): Json => ({
  nodeAffinity: {
    requiredDuringSchedulingIgnoredDuringExecution: {
      nodeSelectorTerms: keys.map((each) => ({ matchExpressions: each.map((key) => ({ key, operator: 'Exists' })) })),
    },
  },
});
const gated = (name: string, spec: Json, error?: string): PodUpdateCase => ({
  name: `${name} of a gated pod`,
  spec: { ...of({}), schedulingGates: [{ name: 'g' }], affinity: requiring(['a']) },
  subresource: '',
  patch: { spec },
  ...(error === undefined ? {} : { error }),
});
const terms = 'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms';

const sized = (name: string, requests: Json = { cpu: '1' }): Json => container({ resources: { requests } }, name);
const resize = (name: string, spec: Json, error?: string, more: Partial<PodUpdateCase> = {}): PodUpdateCase => ({
  name: `resize ${name}`,
  spec: { containers: [sized('c'), sized('d')], initContainers: [sized('i')] },
  subresource: 'resize',
  patch: { spec },
  ...(error === undefined ? {} : { error }),
  ...more,
});
const larger = { containers: [sized('c', { cpu: '2' }), sized('d')] };
const withStorage = { cpu: '1', 'ephemeral-storage': '1Gi' };
const observed = (observedGeneration?: number): Json => ({
  observedGeneration,
  conditions: [{ type: 'Ready', status: 'True', observedGeneration }],
});

export const podUpdateCases: readonly PodUpdateCase[] = [
  status('any text as podIP', { podIP: 'x' }, 'status.podIPs[0]'),
  status('podIP alone', { podIP: '10.0.0.1' }),
  status('podIPs alone', { podIPs: [{ ip: '10.0.0.1' }, { ip: 'fd00::1' }] }),
  status('two pod IPs of one family', { podIPs: [{ ip: '10.0.0.1' }, { ip: '10.0.0.2' }] }, 'status.podIPs'),
  status('hostIPs against hostIP', { hostIP: '10.0.0.1', hostIPs: [{ ip: '10.0.0.2' }] }, 'status.hostIPs[0].ip'),
  status('another QoS class', { qosClass: 'Guaranteed' }, 'status.qosClass'),
  status('no QoS class', { qosClass: null }),
  restart('Never', 1, 'status.containerStatuses[0].state'),
  restart('OnFailure', 0, 'status.containerStatuses[0].state'),
  restart('OnFailure', 1),
  restart('Always', 0),
  gated('narrow the node affinity', { affinity: requiring(['a', 'b']) }),
  gated('replace the node affinity', { affinity: requiring(['b']) }, `${terms}[0]`),
  gated('add a node affinity term', { affinity: requiring(['a'], ['b']) }, terms),
  gated('add pod affinity', affinity({ labelSelector: {} }), 'spec'),
  {
    name: 'add an AppArmor annotation',
    spec: of({}),
    subresource: '',
    patch: { metadata: appArmor('unconfined') },
    error: 'metadata.annotations[container.apparmor.security.beta.kubernetes.io/c]',
  },
  {
    name: 'add an ephemeral container with an unmasked /proc',
    spec: of({}),
    subresource: 'ephemeralcontainers',
    patch: { spec: { ephemeralContainers: [container({ securityContext: { procMount: 'Unmasked' } }, 'debug')] } },
    error: 'spec.ephemeralContainers[0].securityContext.procMount',
  },
  {
    name: 'repeat a negative grace period',
    spec: { ...of({}), terminationGracePeriodSeconds: -5 },
    subresource: '',
    patch: { spec: { terminationGracePeriodSeconds: -5 } },
  },
  status('omit observedGeneration', { ...observed(), observedGeneration: null }, undefined, { status: observed(1) }),
  resize('swapped containers', { containers: [sized('d'), sized('c')] }, 'spec.containers[0].name'),
  resize('a renamed init container', { initContainers: [sized('j')] }, 'spec.initContainers[0].name'),
  resize('without a container', { containers: [sized('c')] }, 'spec.containers'),
  resize('without the init containers', { initContainers: null }, 'spec.initContainers'),
  resize(
    'into another QoS class',
    { containers: [sized('c', {}), sized('d', {})], initContainers: [sized('i', {})] },
    'spec',
    {
      spec: { containers: [sized('c'), sized('d')], initContainers: [sized('i', {})] },
    },
  ),
  resize('without storage', { containers: [sized('c')] }, 'spec.containers[0].resources.requests', {
    spec: { containers: [sized('c', withStorage)] },
  }),
  resize('the storage of two containers', { containers: [sized('c', withStorage), sized('d', withStorage)] }, 'spec'),
  resize('on a node that reports no resources', larger, 'spec', { status: inState({ running: {} }) }),
  resize('a container that does not run yet', larger, undefined, { status: inState({ waiting: {} }) }),
];
