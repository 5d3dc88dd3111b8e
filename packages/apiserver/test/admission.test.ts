import {
  certificateSigningRequests,
  clusterRoleBindings,
  clusterRoles,
  configMaps,
  cronJobs,
  events,
  ingressClasses,
  ingresses,
  limitRanges,
  namespaces,
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  priorityClasses,
  resourceClaims,
  resourceQuotas,
  runtimeClasses,
  serviceAccounts,
  storageClasses,
  type KubeObject,
  type Resource,
} from '@naru/api';
import { signingRequestFor, VirtualClock } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { readAdmissionConfig } from '../src/admission/admission-config.ts';
import { certificateSigning } from '../src/admission/certificates.ts';
import { denyPrivileged } from '../src/admission/deny-privileged.ts';
import { deviceAdminAccess } from '../src/admission/device-admin-access.ts';
import { eventRateLimit, type EventLimit } from '../src/admission/event-rate-limit.ts';
import { priority } from '../src/admission/priority.ts';
import type { UserInfo } from '../src/authentication/authenticator.ts';
import type { Authorizer } from '../src/authorization/authorizer.ts';
import { bootstrapPolicy } from '../src/authorization/bootstrap-policy.ts';
import { createAuthorizer } from '../src/authorization/cluster-authorizer.ts';
import { admit, alice, clock, cluster, newPod, plugins, type AdmissionRequest } from './admission-fixture.ts';
import { asStored, MemoryObjects, refusalOf } from './object-fixture.ts';

await t.test('nothing is created in a namespace that is missing or being deleted', async (t) => {
  const configMap = (namespace: string) => ({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'c', namespace },
  });
  const store = cluster();
  await admit(plugins(), store, { resource: configMaps, object: configMap('ns') });
  t.match(await refusalOf(admit(plugins(), store, { resource: configMaps, object: configMap('nope') })), {
    code: 404,
    message: 'namespaces "nope" not found',
  });
  t.match(await refusalOf(admit(plugins(), store, { resource: configMaps, object: configMap('going') })), {
    code: 403,
    message:
      'configmaps "c" is forbidden: unable to create new content in namespace going because it is being terminated',
    details: {
      causes: [
        {
          reason: 'NamespaceTerminating',
          message: 'namespace going is being terminated',
          field: 'metadata.namespace',
        },
      ],
    },
  });
  const old = { metadata: { name: 'kube-system' } };
  await t.rejects(admit(plugins(), store, { resource: namespaces, oldObject: old, operation: 'DELETE' }), {
    message: 'namespaces "kube-system" is forbidden: this namespace may not be deleted',
  });
});

await t.test('a pod gets its ServiceAccount, token volume, tolerations and priority', async (t) => {
  const pod = await admit(plugins(), cluster(), { resource: pods, object: newPod() });
  const spec = pod['spec'] as Record<string, unknown>;
  const name = 'kube-api-access-';
  t.match(spec, {
    serviceAccountName: 'default',
    serviceAccount: 'default',
    imagePullSecrets: [{ name: 'pull' }],
    priority: 0,
    preemptionPolicy: 'PreemptLowerPriority',
    tolerations: [
      { key: 'node.kubernetes.io/not-ready', operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 300 },
      { key: 'node.kubernetes.io/unreachable', operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 300 },
    ],
    volumes: [
      {
        name: new RegExp(`^${name}[a-z0-9]{5}$`, 'u'),
        projected: {
          defaultMode: 420,
          sources: [
            { serviceAccountToken: { path: 'token', expirationSeconds: 3607 } },
            { configMap: { name: 'kube-root-ca.crt', items: [{ key: 'ca.crt', path: 'ca.crt' }] } },
            { downwardAPI: { items: [{ path: 'namespace', fieldRef: { fieldPath: 'metadata.namespace' } }] } },
          ],
        },
      },
    ],
    containers: [{ volumeMounts: [{ readOnly: true, mountPath: '/var/run/secrets/kubernetes.io/serviceaccount' }] }],
  });
  const before = JSON.stringify(spec);
  await admit(plugins(), cluster(), {
    resource: pods,
    object: pod,
    oldObject: structuredClone(pod),
    operation: 'UPDATE',
  });
  t.equal(JSON.stringify(spec), before, 'an update adds nothing twice');
});

await t.test('a pod can opt out of the token volume and override the default tolerations', async (t) => {
  const tolerations = [{ operator: 'Exists' }];
  const pod = await admit(plugins(), cluster(), {
    resource: pods,
    object: newPod({ automountServiceAccountToken: false, tolerations }),
  });
  const spec = pod['spec'] as Record<string, unknown>;
  t.equal(spec['volumes'], undefined);
  t.same(spec['tolerations'], [{ operator: 'Exists' }]);
  const off = await admit(plugins({ mountServiceAccountTokens: false }), cluster(), {
    resource: pods,
    object: newPod(),
  });
  t.equal((off['spec'] as Record<string, unknown>)['volumes'], undefined);
});

await t.test('a pod with a missing ServiceAccount or PriorityClass, or a wrong priority, is rejected', async (t) => {
  const store = cluster().set(priorityClasses, { metadata: { name: 'high' }, value: 100 });
  for (const [spec, message] of [
    [
      { serviceAccountName: 'nobody' },
      'pods "p" is forbidden: error looking up service account ns/nobody: serviceaccount "nobody" not found',
    ],
    [{ priorityClassName: 'low' }, 'pods "p" is forbidden: no PriorityClass with name low was found'],
    [
      { priorityClassName: 'high', priority: 5 },
      'pods "p" is forbidden: the integer value of priority (5) must not be provided in pod spec; priority admission controller computed 100 from the given PriorityClass name',
    ],
  ] as const)
    await t.rejects(admit(plugins(), store, { resource: pods, object: newPod(spec) }), { message });
  const pod = await admit(plugins(), store, { resource: pods, object: newPod({ priorityClassName: 'high' }) });
  t.equal((pod['spec'] as { priority: number }).priority, 100);
});

await t.test('admission waits for the default ServiceAccount of a new namespace', async (t) => {
  const store = new MemoryObjects().set(namespaces, { metadata: { name: 'ns' } });
  const waiting = admit(plugins(), store, { resource: pods, object: newPod() });
  await clock.advance(100);
  store.set(serviceAccounts, { metadata: { name: 'default', namespace: 'ns' } });
  await clock.advance(100);
  t.match(await waiting, { spec: { serviceAccountName: 'default' } });
  const given = admit(plugins(), new MemoryObjects().set(namespaces, { metadata: { name: 'ns' } }), {
    resource: pods,
    object: newPod(),
  });
  const refused = t.rejects(given, { message: /serviceaccount "default" not found/u });
  for (let i = 0; i < 10; i++) await clock.advance(100);
  await refused;
});

await t.test('a new node is tainted, and NodeRestriction limits a kubelet to its own node', async (t) => {
  const node = (name: string, labels: Record<string, string> = {}) => ({
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name, labels },
  });
  const n1: UserInfo = { name: 'system:node:n1', groups: ['system:nodes', 'system:authenticated'] };
  const own = { 'kubernetes.io/hostname': 'n1', 'topology.kubernetes.io/zone': 'a', 'example.com/x': 'y' };
  const created = await admit(plugins(), cluster(), { resource: nodes, object: node('n1', own), user: n1 });
  t.match(created, { spec: { taints: [{ key: 'node.kubernetes.io/not-ready', effect: 'NoSchedule' }] } });
  const pod = newPod({ nodeName: 'n2' });
  const cases: readonly (readonly [AdmissionRequest, string])[] = [
    [{ resource: nodes, object: node('n2') }, 'nodes "n2" is forbidden: node "n1" is not allowed to modify node "n2"'],
    [
      { resource: nodes, object: node('n1', { 'node-role.kubernetes.io/control-plane': '' }) },
      'nodes "n1" is forbidden: node "n1" is not allowed to set the following labels: node-role.kubernetes.io/control-plane',
    ],
    [
      { resource: nodes, operation: 'UPDATE', object: { ...node('n1'), spec: { taints: [] } }, oldObject: created },
      'nodes "n1" is forbidden: node "n1" is not allowed to modify taints',
    ],
    [
      { resource: pods, operation: 'UPDATE', subresource: 'status', object: pod, oldObject: pod },
      'pods "p" is forbidden: node "n1" can only update pod status for pods with spec.nodeName set to itself',
    ],
    [
      { resource: pods, operation: 'DELETE', oldObject: pod },
      'pods "p" is forbidden: node "n1" can only delete pods with spec.nodeName set to itself',
    ],
    [
      { resource: pods, object: newPod({ nodeName: 'n1' }) },
      'pods "p" is forbidden: pod does not have "kubernetes.io/config.mirror" annotation, node "n1" can only create mirror pods',
    ],
  ];
  for (const [request, message] of cases) {
    const oldObject =
      request.oldObject === created
        ? { ...node('n1'), spec: { taints: [{ key: 'a', effect: 'NoSchedule' }] } }
        : request.oldObject;
    await t.rejects(
      admit(plugins(), cluster(), { ...request, user: n1, ...(oldObject === undefined ? {} : { oldObject }) }),
      { message },
    );
  }
  const mine = newPod({ nodeName: 'n1' });
  await admit(plugins(), cluster(), {
    resource: pods,
    operation: 'UPDATE',
    subresource: 'status',
    object: mine,
    oldObject: mine,
    user: n1,
  });
});

await t.test('LimitRanges set defaults and enforce bounds', async (t) => {
  const limits = [
    {
      type: 'Container',
      default: { cpu: '200m' },
      defaultRequest: { cpu: '100m' },
      max: { cpu: '1' },
      min: { cpu: '50m' },
    },
  ];
  const store = cluster().set(limitRanges, { metadata: { name: 'l', namespace: 'ns' }, spec: { limits } });
  const resourcesOf = async (resources: Record<string, unknown> | undefined): Promise<unknown> => {
    const object = newPod({
      containers: [{ name: 'c', image: 'i', ...(resources === undefined ? {} : { resources }) }],
    });
    const pod = await admit(plugins(), store, { resource: pods, object });
    const { containers } = pod['spec'] as { containers: { resources: unknown }[] };
    return containers[0]?.resources;
  };
  t.same(await resourcesOf(undefined), { limits: { cpu: '200m' }, requests: { cpu: '100m' } });
  t.same(await resourcesOf({ limits: { cpu: '500m' } }), { limits: { cpu: '500m' }, requests: { cpu: '500m' } });
  await t.rejects(resourcesOf({ limits: { cpu: '2' }, requests: { cpu: '10m' } }), {
    message:
      'pods "p" is forbidden: [minimum cpu usage per Container is 50m, but request is 10m, maximum cpu usage per Container is 1, but limit is 2]',
  });
  const grown = newPod({ containers: [{ name: 'c', image: 'i', resources: { limits: { cpu: '3' } } }] });
  const resize = {
    resource: pods,
    operation: 'UPDATE',
    subresource: 'resize',
    object: grown,
    oldObject: newPod({ containers: [{ name: 'c', image: 'i', resources: { limits: { cpu: '1' } } }] }),
  } as const;
  await t.rejects(admit(plugins(), store, resize), /maximum cpu usage per Container is 1, but limit is 3/u);
});

await t.test('a LimitRange applies to the update of a claim only if its request changes', async (t) => {
  const metadata = { name: 'c', namespace: 'ns' };
  const store = cluster().set(limitRanges, {
    metadata,
    spec: { limits: [{ type: 'PersistentVolumeClaim', max: { storage: '1Gi' } }] },
  });
  const claim = (storage: string) => ({ metadata, spec: { resources: { requests: { storage } } } });
  const update = { resource: persistentVolumeClaims, operation: 'UPDATE', oldObject: claim('3Gi') } as const;
  await t.resolves(admit(plugins(), store, { ...update, object: claim('3Gi') }));
  await t.rejects(admit(plugins(), store, { ...update, object: claim('2Gi') }), /maximum storage usage/u);
});

await t.test('RBAC prevents privilege escalation through roles and bindings', async (t) => {
  const authorizer = createAuthorizer();
  const tell = (resource: string, object: KubeObject): void =>
    authorizer.observe({
      type: 'ADDED',
      resource: { group: 'rbac.authorization.k8s.io', resource },
      object: asStored(object),
    });
  for (const object of bootstrapPolicy()) {
    if (object.kind === 'ClusterRole') tell('clusterroles', object);
    if (object.kind === 'ClusterRoleBinding') tell('clusterrolebindings', object);
  }
  const list = plugins({ authorizer });
  const role = (verb: string) => ({
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'ClusterRole',
    metadata: { name: 'r' },
    rules: [{ apiGroups: ['authorization.k8s.io'], resources: ['selfsubjectaccessreviews'], verbs: [verb] }],
  });
  const binding = {
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'ClusterRoleBinding',
    metadata: { name: 'b' },
    roleRef: { kind: 'ClusterRole', name: 'cluster-admin' },
    subjects: [{ kind: 'User', name: 'alice' }],
  };
  const unresolved = { ...binding, roleRef: { kind: 'ClusterRole', name: 'gone' } };
  const create = (user: UserInfo, resource: Resource, object: KubeObject) =>
    admit(list, cluster(), { resource, object, user });
  await create(alice, clusterRoles, role('create'));
  await t.rejects(create(alice, clusterRoles, role('delete')), {
    message:
      'clusterroles.rbac.authorization.k8s.io "r" is forbidden: user "alice" (groups=["system:authenticated"]) is attempting to grant RBAC permissions not currently held:\n{APIGroups:["authorization.k8s.io"], Resources:["selfsubjectaccessreviews"], Verbs:["delete"]}',
  });
  await t.rejects(create(alice, clusterRoleBindings, binding), { message: /attempting to grant RBAC permissions/u });
  await create({ name: 'root', groups: ['system:masters'] }, clusterRoleBindings, binding);
  await t.rejects(create(alice, clusterRoleBindings, unresolved), {
    message: 'clusterroles.rbac.authorization.k8s.io "gone" not found',
  });
});

await t.test('admission plugins are enabled and disabled by name', async (t) => {
  const names = (options: Parameters<typeof plugins>[0]): string[] => plugins(options).map(({ name }) => name);
  t.ok(names({}).includes('Priority'));
  t.notOk(names({ disable: ['Priority', 'PodSecurity'] }).includes('Priority'));
  t.throws(() => names({ disable: ['Nope'] }), { message: 'disable-admission-plugins: plugin "Nope" is unknown' });
  t.throws(() => names({ enable: ['PodNodeSelector'] }), {
    message: 'enable-admission-plugins: plugin "PodNodeSelector" is not supported',
  });
});

await t.test('ResourceQuota admission rejects requests that exceed the quota', async (t) => {
  const store = cluster().set(resourceQuotas, {
    metadata: { name: 'q', namespace: 'ns' },
    spec: { hard: { pods: '2', 'requests.cpu': '1', 'count/configmaps': '5' } },
    status: {
      hard: { pods: '2', 'requests.cpu': '1', 'count/configmaps': '5' },
      used: { pods: '0', 'requests.cpu': '0' },
    },
  });
  const pod = (name: string, cpu?: string) =>
    newPod(
      { containers: [{ name: 'c', image: 'i', resources: cpu === undefined ? {} : { requests: { cpu } } }] },
      { name },
    );
  const used = () => store.get(resourceQuotas, 'ns', 'q')?.status?.used;
  const list = plugins();
  const create = async (object: ReturnType<typeof pod>) => await admit(list, store, { resource: pods, object });
  t.match(await refusalOf(create(pod('a'))), {
    code: 403,
    message: 'pods "a" is forbidden: failed quota: q: must specify requests.cpu for: c',
  });
  await create(pod('a', '600m'));
  t.match(used(), { pods: '1', 'requests.cpu': '600m' });
  t.match(await refusalOf(create(pod('b', '600m'))), {
    message:
      'pods "b" is forbidden: exceeded quota: q, requested: requests.cpu=600m, used: requests.cpu=600m, limited: requests.cpu=1',
  });
  const many = await Promise.allSettled(['c', 'd', 'e'].map(async (name) => await create(pod(name, '100m'))));
  t.equal(many.filter(({ status }) => status === 'fulfilled').length, 1, 'concurrent requests cannot exceed the quota');
  t.match(used(), { pods: '2', 'requests.cpu': '700m' });
  const configMap = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'm', namespace: 'ns' } };
  t.match(await refusalOf(admit(list, store, { resource: configMaps, object: configMap })), {
    message: 'configmaps "m" is forbidden: status unknown for quota: q, resources: count/configmaps',
  });
});

await t.test("PodSecurity enforces the level in a namespace's labels", async (t) => {
  const level = (name: string, mode = 'enforce') =>
    new MemoryObjects()
      .set(namespaces, { metadata: { name: 'ns', labels: { [`pod-security.kubernetes.io/${mode}`]: name } } })
      .set(serviceAccounts, { metadata: { name: 'default', namespace: 'ns' } });
  const container = (securityContext: object, more: object = {}) => ({
    name: 'c',
    image: 'i',
    securityContext,
    ...more,
  });
  const problem = async (name: string, spec: Record<string, unknown>): Promise<string | undefined> =>
    (await refusalOf(admit(plugins(), level(name), { resource: pods, object: newPod(spec) }))).message;
  const good = {
    securityContext: { runAsNonRoot: true, seccompProfile: { type: 'RuntimeDefault' } },
    containers: [container({ allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } })],
  };
  await admit(plugins(), level('restricted'), { resource: pods, object: newPod(good) });
  await admit(plugins(), level('baseline'), { resource: pods, object: newPod() });
  t.equal(
    await problem('restricted', {}),
    'pods "p" is forbidden: violates PodSecurity "restricted:latest": allowPrivilegeEscalation != false (container "c" must set securityContext.allowPrivilegeEscalation=false), unrestricted capabilities (container "c" must set securityContext.capabilities.drop=["ALL"]), runAsNonRoot != true (pod or container "c" must set securityContext.runAsNonRoot=true), seccompProfile (pod or container "c" must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost")',
  );
  const bad = {
    hostNetwork: true,
    hostPID: true,
    volumes: [{ name: 'v', hostPath: { path: '/' } }],
    securityContext: { sysctls: [{ name: 'kernel.x', value: '1' }], seLinuxOptions: { type: 'spc_t', user: 'u' } },
    containers: [
      container(
        { privileged: true, capabilities: { add: ['SYS_ADMIN', 'CHOWN'] }, seccompProfile: { type: 'Unconfined' } },
        { ports: [{ containerPort: 1, hostPort: 80 }] },
      ),
    ],
  };
  t.equal(
    await problem('baseline', bad),
    'pods "p" is forbidden: violates PodSecurity "baseline:latest": non-default capabilities (container "c" must not include "SYS_ADMIN" in securityContext.capabilities.add), host namespaces (hostNetwork=true, hostPID=true), hostPath volumes (volume "v"), hostPort (container "c" uses hostPort 80), privileged (container "c" must not set securityContext.privileged=true), seLinuxOptions (pod set forbidden securityContext.seLinuxOptions: type "spc_t"; user may not be set), seccompProfile (container "c" must not set securityContext.seccompProfile.type to "Unconfined"), forbidden sysctls (kernel.x)',
  );
  await admit(plugins(), level('restricted', 'warn'), { resource: pods, object: newPod(bad) });
  const labelled = { metadata: { name: 'x', labels: { 'pod-security.kubernetes.io/enforce': 'strict' } } };
  t.match(await refusalOf(admit(plugins(), cluster(), { resource: namespaces, object: labelled })), {
    code: 422,
    message: /metadata\.labels\[pod-security\.kubernetes\.io\/enforce\]: Invalid value: "strict": must be one of/u,
  });
});

await t.test('PodSecurity honors version labels, and the configured defaults and exemptions', async (t) => {
  const prefix = 'pod-security.kubernetes.io';
  const inNamespace = (labels: Record<string, string> = {}) =>
    new MemoryObjects()
      .set(namespaces, { metadata: { name: 'ns', labels } })
      .set(serviceAccounts, { metadata: { name: 'default', namespace: 'ns' } })
      .set(runtimeClasses, { metadata: { name: 'vm' } });
  const sysctl = { securityContext: { sysctls: [{ name: 'net.ipv4.tcp_rmem', value: '1' }] } };
  const problem = async (labels: Record<string, string>, spec: Record<string, unknown>): Promise<string> => {
    const request = { resource: pods, object: newPod(spec) };
    return (await refusalOf(admit(plugins(), inNamespace(labels), request))).message ?? '';
  };
  const versioned = (level: string, version: string): Record<string, string> => ({
    [`${prefix}/enforce`]: level,
    [`${prefix}/enforce-version`]: version,
  });
  await admit(plugins(), inNamespace(versioned('baseline', 'v1.32')), { resource: pods, object: newPod(sysctl) });
  t.match(
    await problem(versioned('baseline', 'v1.31'), sysctl),
    containing('violates PodSecurity "baseline:v1.31": forbidden'),
  );
  const engine = { securityContext: { seLinuxOptions: { type: 'container_engine_t' } } };
  t.match(await problem(versioned('baseline', 'v1.30'), engine), /seLinuxOptions/u);
  await admit(plugins(), inNamespace(versioned('baseline', 'v1.99')), { resource: pods, object: newPod(engine) });
  const old = await problem(versioned('restricted', 'v1.18'), {});
  t.match(old, /"restricted:v1\.18": allowPrivilegeEscalation != false .*, runAsNonRoot != true/u);
  t.notMatch(old, /seccompProfile|capabilities \(/u, 'these checks start in 1.19 and 1.22');
  const added = { containers: [{ name: 'c', image: 'i', securityContext: { capabilities: { add: ['SYS_ADMIN'] } } }] };
  t.match(
    await problem(versioned('restricted', 'v1.18'), added),
    /non-default capabilities/u,
    'the baseline check also applies at the restricted level',
  );
  const seccompOf = async (version: string, spec: Record<string, unknown>, annotations = {}): Promise<string> => {
    const request = { resource: pods, object: newPod(spec, { annotations }) };
    return await admit(plugins(), inNamespace(versioned('baseline', version)), request).then(
      () => 'admitted',
      ({ message }: Error) => message.replace(/^.*?": seccompProfile /u, ''),
    );
  };
  const [ofPod, of] = ['seccomp.security.alpha.kubernetes.io/pod', 'container.seccomp.security.alpha.kubernetes.io'];
  const unconfined = { [ofPod]: 'unconfined', [`${of}/c`]: 'unconfined', [`${of}/absent`]: 'unconfined' };
  t.equal(
    await seccompOf('v1.18', {}, unconfined),
    `(forbidden annotations ${of}/c="unconfined", ${ofPod}="unconfined")`,
  );
  t.equal(await seccompOf('v1.18', {}, { [ofPod]: 'docker/default', [`${of}/c`]: 'localhost/a' }), 'admitted');
  t.equal(await seccompOf('v1.19', {}, unconfined), 'admitted', 'the field replaced the annotations in 1.19');
  t.equal(await seccompOf('v1.18', { securityContext: { seccompProfile: { type: 'Unconfined' } } }), 'admitted');
  const windows = { os: { name: 'windows' } };
  t.match(await problem(versioned('restricted', 'v1.24'), windows), /allowPrivilegeEscalation != false/u);
  t.notMatch(await problem(versioned('restricted', 'v1.25'), windows), 'allowPrivilegeEscalation');

  const dir = t.testdir({
    'config.yaml': `apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins: [{name: PodSecurity, path: pods.yaml}]`,
    'pods.yaml': `apiVersion: pod-security.admission.config.k8s.io/v1
kind: PodSecurityConfiguration
defaults: {enforce: baseline, enforce-version: v1.31, warn: restricted}
exemptions: {usernames: [alice], runtimeClasses: [vm], namespaces: [ours]}`,
    'bad.yaml': `apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins: [{name: PodSecurity, configuration: {apiVersion: pod-security.admission.config.k8s.io/v1,
  kind: PodSecurityConfiguration, defaults: {enforce: strict}}}]`,
    'other.yaml': `apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins: [{name: ImagePolicyWebhook, path: x}]`,
  });
  const config = await readAdmissionConfig(`${dir}/config.yaml`);
  const bob: UserInfo = { name: 'bob', groups: ['system:authenticated'] };
  const create = async (spec: Record<string, unknown>, labels: Record<string, string> = {}, user = bob) =>
    await admit(plugins({ config }), inNamespace(labels), { resource: pods, object: newPod(spec), user });
  t.match(await refusalOf(create(sysctl)), { message: /violates PodSecurity "baseline:v1\.31": forbidden sysctls/u });
  await create(sysctl, { [`${prefix}/enforce`]: 'privileged' });
  t.match(await refusalOf(create(sysctl, { [`${prefix}/enforce`]: 'restricted' })), {
    message: /"restricted:v1\.31"/u,
  });
  await create(sysctl, { [`${prefix}/enforce-version`]: 'latest' });
  await create({ ...sysctl, runtimeClassName: 'vm' });
  await create(sysctl, {}, alice);
  const ours = new MemoryObjects()
    .set(namespaces, { metadata: { name: 'ours' } })
    .set(serviceAccounts, { metadata: { name: 'default', namespace: 'ours' } });
  const request = { resource: pods, object: newPod(sysctl, { namespace: 'ours' }), user: bob };
  await admit(plugins({ config }), ours, request);
  await t.rejects(readAdmissionConfig(`${dir}/bad.yaml`), {
    message: /plugins\[0\]\.configuration\.defaults\.enforce: Unsupported value: "strict"/u,
  });
  await t.rejects(readAdmissionConfig(`${dir}/other.yaml`), {
    message: /plugins\[0\]\.name: configuration of ImagePolicyWebhook is not supported/u,
  });
});

await t.test('default storage and ingress classes are set, and a RuntimeClass is applied', async (t) => {
  const isDefault = (annotation: string) => ({ annotations: { [annotation]: 'true' } });
  const store = cluster()
    .set(storageClasses, {
      metadata: { name: 'fast', ...isDefault('storageclass.kubernetes.io/is-default-class') },
      allowVolumeExpansion: false,
    })
    .set(ingressClasses, { metadata: { name: 'web', ...isDefault('ingressclass.kubernetes.io/is-default-class') } })
    .set(runtimeClasses, {
      metadata: { name: 'vm' },
      overhead: { podFixed: { cpu: '10m' } },
      scheduling: { nodeSelector: { vm: 'yes' } },
    });
  const claim = (spec: object, status: object = {}) => ({ metadata: { name: 'c', namespace: 'ns' }, spec, status });
  t.match(await admit(plugins(), store, { resource: persistentVolumeClaims, object: claim({}) }), {
    spec: { storageClassName: 'fast' },
  });
  t.match(
    await admit(plugins(), store, { resource: persistentVolumeClaims, object: claim({ storageClassName: '' }) }),
    { spec: { storageClassName: '' } },
  );
  const finalizers = ['kubernetes.io/pvc-protection'];
  t.match(await admit(plugins(), store, { resource: persistentVolumeClaims, object: claim({}) }), {
    metadata: { finalizers },
  });
  const protect = async (finalizers: readonly string[]): Promise<unknown> => {
    const object = { metadata: { name: 'v', finalizers: [...finalizers] } };
    return (await admit(plugins(), store, { resource: persistentVolumes, object })).metadata.finalizers;
  };
  const both = ['example.com/own', 'kubernetes.io/pv-protection'];
  t.strictSame(await protect(['example.com/own']), both);
  t.strictSame(await protect(both), both, 'the finalizer is not added twice');
  const sized = (storage: string) =>
    claim({ storageClassName: 'fast', resources: { requests: { storage } } }, { phase: 'Bound' });
  t.match(
    await refusalOf(
      admit(plugins(), store, {
        resource: persistentVolumeClaims,
        operation: 'UPDATE',
        object: sized('2Gi'),
        oldObject: sized('1Gi'),
      }),
    ),
    { message: /only dynamically provisioned pvc can be resized/u },
  );
  const ingress = { metadata: { name: 'i', namespace: 'ns' }, spec: {} };
  t.match(await admit(plugins(), store, { resource: ingresses, object: ingress }), {
    spec: { ingressClassName: 'web' },
  });
  t.match(await admit(plugins(), store, { resource: pods, object: newPod({ runtimeClassName: 'vm' }) }), {
    spec: { overhead: { cpu: '10m' }, nodeSelector: { vm: 'yes' } },
  });
  t.match(await refusalOf(admit(plugins(), store, { resource: pods, object: newPod({ runtimeClassName: 'no' }) })), {
    message: 'pods "p" is forbidden: pod rejected: RuntimeClass "no" not found',
  });
});

await t.test(
  'approving and signing a CSR need permission for its signer, and restricted subjects are rejected',
  async (t) => {
    const authorizer = createAuthorizer({ modes: ['RBAC'] });
    const list = plugins({ authorizer });
    const signerName = 'kubernetes.io/kube-apiserver-client';
    const csr = (status: object = {}, request = '') => ({
      metadata: { name: 'csr' },
      spec: { signerName, request, usages: [] },
      status,
    });
    const update = {
      resource: certificateSigningRequests,
      operation: 'UPDATE' as const,
      object: csr(),
      oldObject: csr(),
    };
    t.match(await refusalOf(admit(list, cluster(), { ...update, subresource: 'approval' })), {
      message: `certificatesigningrequests.certificates.k8s.io "csr" is forbidden: user not permitted to approve requests with signerName "${signerName}"`,
    });
    const signed = { ...update, object: csr({ certificate: 'abc' }), subresource: 'status' };
    t.match(await refusalOf(admit(list, cluster(), signed)), { message: /user not permitted to sign requests/u });
    await admit(list, cluster(), { ...update, subresource: 'status' });
    const create = async (subject: Parameters<typeof signingRequestFor>[0]): Promise<unknown> =>
      await admit(list, cluster(), {
        resource: certificateSigningRequests,
        object: csr({}, await signingRequestFor(subject)),
      });
    for (const masters of ['system:masters', { bmpString: 'system:masters' }, { universalString: 'system:masters' }])
      t.match(await refusalOf(create([{ O: ['devs'] }, { O: [masters] }, { CN: ['joe'] }])), {
        message: /use of kubernetes\.io\/kube-apiserver-client signer with system:masters group is not allowed/u,
      });
    await create([{ O: ['system:masters-not'] }, { CN: ['system:masters'] }]);
    const nonsense = { resource: certificateSigningRequests, object: csr({}, btoa('nonsense')) };
    t.match(await refusalOf(admit(list, cluster(), nonsense)), { message: /failed to parse CSR: PEM block type/u });
  },
);

await t.test(
  'PodSecurity checks probe and hook hosts since 1.34, and considers user namespaces since 1.35',
  async (t) => {
    const admitAt = async (level: string, version: string, spec: object): Promise<string> => {
      const labels = {
        'pod-security.kubernetes.io/enforce': level,
        'pod-security.kubernetes.io/enforce-version': version,
      };
      const store = cluster().set(namespaces, { metadata: { name: 'ns', labels } });
      const request = { resource: pods, object: newPod(spec as Record<string, unknown>) };
      return await admit(plugins(), store, request).then(
        () => '',
        (error: unknown) => (error as Error).message,
      );
    };
    const get = { httpGet: { host: '169.254.169.254', port: 80 } };
    const socket = { tcpSocket: { host: 'db', port: 1 } };
    const container = (name: string, more: object) => ({ name, image: 'i', ...more });
    const probing = {
      initContainers: [container('a', { lifecycle: { preStop: get } })],
      containers: [
        container('b', { readinessProbe: socket }),
        container('c', { livenessProbe: { httpGet: { port: 1 } } }),
      ],
    };
    const detail = 'probe or lifecycle host (containers "a", "b" use probe or lifecycle hosts "169.254.169.254", "db")';
    t.match(await admitAt('baseline', 'latest', probing), containing(detail));
    t.match(await admitAt('restricted', 'v1.34', probing), containing(detail));
    t.equal(await admitAt('baseline', 'v1.33', probing), '');
    const safe = {
      allowPrivilegeEscalation: false,
      capabilities: { drop: ['ALL'] },
      seccompProfile: { type: 'RuntimeDefault' },
    };
    const root = { hostUsers: false, containers: [container('c', { securityContext: { ...safe, runAsUser: 0 } })] };
    t.equal(await admitAt('restricted', 'latest', root), '');
    t.match(await admitAt('restricted', 'v1.34', root), /runAsNonRoot != true .* runAsUser=0/u);
    const unmasked = {
      hostUsers: false,
      containers: [container('c', { securityContext: { ...safe, procMount: 'Unmasked' } })],
    };
    t.equal(await admitAt('baseline', 'latest', unmasked), '');
    t.match(await admitAt('baseline', 'v1.34', unmasked), /procMount/u);
    t.match(await admitAt('restricted', 'latest', unmasked), /procMount/u);
    const overridden = {
      securityContext: { runAsNonRoot: false, seccompProfile: { type: 'Unconfined' } },
      containers: [container('c', { securityContext: { ...safe, runAsNonRoot: true } })],
    };
    t.match(await admitAt('restricted', 'latest', overridden), /pod must not set securityContext.runAsNonRoot=false/u);
  },
);

await t.test('RBAC escalation is checked only with an authorizer, and privileged pods only on request', async (t) => {
  const optional = (options: Parameters<typeof plugins>[0]): string[] =>
    plugins(options)
      .map(({ name }) => name)
      .filter((name) => ['RBACEscalation', 'DenyPrivileged'].includes(name));
  t.same(optional({}), []);
  t.same(optional({ authorizer: createAuthorizer() }), ['RBACEscalation']);
  t.same(optional({ allowsPrivileged: false }), ['DenyPrivileged']);
});

await t.test('the baseline level rejects a host in each type of probe and hook, and names the container', async (t) => {
  const labels = { 'pod-security.kubernetes.io/enforce': 'baseline' };
  const store = cluster().set(namespaces, { metadata: { name: 'ns', labels } });
  const handler = { httpGet: { host: 'db', port: 80 } };
  for (const fields of [
    { livenessProbe: handler },
    { readinessProbe: handler },
    { startupProbe: handler },
    { lifecycle: { postStart: handler } },
    { lifecycle: { preStop: handler } },
  ])
    await t.rejects(
      admit(plugins(), store, {
        resource: pods,
        object: newPod({ containers: [{ name: 'c', image: 'i', ...fields }] }),
      }),
      { code: 403, message: containing('(container "c" uses probe or lifecycle host "db")') },
      JSON.stringify(fields),
    );
});

const privileged = [{ name: 'x', image: 'i', securityContext: { privileged: true } }];

await t.test('--allow-privileged=false rejects privileged containers of every type, also in templates', async (t) => {
  const cronJob = {
    metadata: { name: 'j' },
    spec: { jobTemplate: { spec: { template: newPod({ containers: privileged }) } } },
  };
  const cases: readonly (readonly [list: string, AdmissionRequest])[] = [
    ['spec.containers', { resource: pods, object: newPod({ containers: privileged }) }],
    ['spec.initContainers', { resource: pods, object: newPod({ initContainers: privileged }) }],
    [
      'spec.ephemeralContainers',
      {
        resource: pods,
        operation: 'UPDATE',
        subresource: 'ephemeralcontainers',
        object: newPod({ ephemeralContainers: privileged }),
      },
    ],
    ['spec.jobTemplate.spec.template.spec.containers', { resource: cronJobs, object: cronJob }],
  ];
  for (const [list, request] of cases)
    t.match(
      await refusalOf(admit([denyPrivileged], cluster(), request)),
      { code: 422, details: { causes: [{ field: `${list}[0].securityContext.privileged` }] } },
      list,
    );
});

await t.test('--allow-privileged=false admits status updates of an existing privileged pod', async (t) => {
  const object = newPod({ containers: privileged });
  await t.resolves(
    admit([denyPrivileged], cluster(), { resource: pods, operation: 'UPDATE', subresource: 'status', object }),
  );
});

/** Returns a function that creates an Event in each namespace in turn, and reports which were admitted. */
function limited(limit: EventLimit, clock: VirtualClock): (...namespaces: string[]) => Promise<boolean[]> {
  const plugin = eventRateLimit([limit], clock);
  return async (...namespaces) => {
    const admitted: boolean[] = [];
    for (const namespace of namespaces) {
      const request = { resource: events, object: { metadata: { name: 'e', namespace } } };
      admitted.push(
        await admit([plugin], cluster(), request).then(
          () => true,
          () => false,
        ),
      );
    }
    return admitted;
  };
}

await t.test('a token bucket refills at its qps up to its burst, and rejected events take no token', async (t) => {
  const clock = new VirtualClock();
  const create = limited({ type: 'Server', qps: 1, burst: 2 }, clock);
  t.same(await create('a', 'b', 'c', 'd'), [true, true, false, false]);
  await clock.advance(1000);
  t.same(await create('a', 'b'), [true, false]);
  await clock.advance(60_000);
  t.same(await create('a', 'b', 'c'), [true, true, false]);
});

await t.test('each namespace has a bucket, and the least recently used bucket is evicted', async (t) => {
  const create = limited({ type: 'Namespace', qps: 1, burst: 1, cacheSize: 2 }, new VirtualClock());
  t.same(await create('a', 'b', 'a'), [true, true, false]);
  t.same(await create('c', 'a', 'b'), [true, false, true]);
});

await t.test('an event over the limit fails with 429, which names the limit and its key', async (t) => {
  const plugin = eventRateLimit([{ type: 'User', qps: 1, burst: 1 }], new VirtualClock());
  const request = { resource: events, object: { metadata: { name: 'e', namespace: 'ns' } } };
  await admit([plugin], cluster(), request);
  await t.rejects(admit([plugin], cluster(), request), {
    code: 429,
    message: 'Too many requests: limit reached on type User for key alice',
  });
});

await t.test("a pod may set priority and preemptionPolicy only to its PriorityClass's values", async (t) => {
  const store = cluster().set(priorityClasses, { metadata: { name: 'batch' }, value: 7, preemptionPolicy: 'Never' });
  const create = async (spec: object) =>
    await admit([priority], store, { resource: pods, object: newPod({ priorityClassName: 'batch', ...spec }) });
  const computed = { priority: 7, preemptionPolicy: 'Never' };
  t.match(await create({}), { spec: computed });
  t.match(await create(computed), { spec: computed });
  await t.rejects(create({ priority: 8 }), { code: 403, message: /priority \(8\) must not be .* computed 7 from/u });
  await t.rejects(create({ preemptionPolicy: 'PreemptLowerPriority' }), {
    code: 403,
    message: /PreemptionPolicy \(PreemptLowerPriority\) must not be .* computed Never from/u,
  });
});

/** Allows only the `sign` verb on this signer name. */
const signerOf = (signer: string): Authorizer => ({
  authorize: ({ verb, resource, name }) => ({
    decision: verb === 'sign' && resource === 'signers' && name === signer ? 'allow' : 'no-opinion',
    reason: '',
  }),
});

await t.test("changing a CSR's certificate or any of its conditions requires the sign verb", async (t) => {
  const csr = (status: object) => ({ metadata: { name: 'csr' }, spec: { signerName: 'example.com/a' }, status });
  const update = async (signer: string, before: object, after: object): Promise<unknown> =>
    await admit([certificateSigning(signerOf(signer))], cluster(), {
      resource: certificateSigningRequests,
      operation: 'UPDATE',
      subresource: 'status',
      object: csr(after),
      oldObject: csr(before),
    });
  const withCondition = (type: string) => ({ conditions: [{ type, status: 'True' }] });
  for (const [change, before, after] of [
    ['a certificate', {}, { certificate: 'abc' }],
    ['a Failed condition', {}, withCondition('Failed')],
    ['a custom condition', {}, withCondition('Queued')],
    ['the removal of a custom condition', withCondition('Queued'), {}],
  ] as const) {
    await t.rejects(
      update('example.com/b', before, after),
      { message: /user not permitted to sign requests with signerName "example\.com\/a"$/u },
      `${change} is rejected for another signer`,
    );
    await t.resolves(update('example.com/a', before, after), `${change} is admitted for the signer`);
    await t.resolves(update('example.com/*', before, after), `${change} is admitted for the signer's domain`);
  }
  await t.resolves(update('', withCondition('Queued'), withCondition('Queued')), 'an unchanged status is admitted');
  await t.resolves(update('', {}, { conditions: [] }), 'an empty list of conditions is no change');
});

await t.test("an allocation with admin access needs the namespace's label when it is first written", async (t) => {
  const claim = (...adminAccess: boolean[]) => ({
    metadata: { name: 'c', namespace: 'ns' },
    status: { allocation: { devices: { results: adminAccess.map((each) => ({ adminAccess: each })) } } },
  });
  const update = async (oldObject: ReturnType<typeof claim>, object: ReturnType<typeof claim>): Promise<unknown> =>
    await admit([deviceAdminAccess], cluster(), {
      resource: resourceClaims,
      operation: 'UPDATE',
      subresource: 'status',
      oldObject,
      object,
    });
  const spec = { devices: { requests: [{ exactly: { adminAccess: false } }] } };
  await t.resolves(admit([deviceAdminAccess], cluster(), { resource: resourceClaims, object: { ...claim(), spec } }));
  await t.resolves(update(claim(), claim(false)));
  await t.resolves(update(claim(true), claim(true)));
  await t.rejects(update(claim(), claim(true)), { code: 422, message: /results\[0\]\.adminAccess: Forbidden/u });
  await t.rejects(update(claim(), claim(false, true)), { code: 422, message: /results\[1\]\.adminAccess: Forbidden/u });
});
