/** NodeRestriction: a kubelet may write only its own node, mirror pods, tokens and certificate requests. */
import {
  certificateSigningRequests,
  csiDrivers,
  csiNodes,
  leases,
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  resourceSlices,
  serviceAccounts,
  type Resource,
} from '@naru/api';
import { signingRequestFor } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { nodeRestriction } from '../src/admission/node-restriction.ts';
import type { UserInfo } from '../src/authentication/authenticator.ts';
import { createAuthorizer } from '../src/authorization/cluster-authorizer.ts';
import { admit, cluster, newPod, plugins, type AdmissionRequest } from './admission-fixture.ts';
import { ApiFixture, startVirtualStore } from './api-fixture.ts';
import { refusalOf, type MemoryObjects } from './object-fixture.ts';

const n1: UserInfo = { name: 'system:node:n1', groups: ['system:nodes', 'system:authenticated'] };
const owner = { apiVersion: 'v1', kind: 'Node', name: 'n1', uid: 'n1-uid', controller: true };

const store = (): MemoryObjects => cluster().set(nodes, { metadata: { name: 'n1', uid: 'n1-uid' } });

const mirror = (spec: object = {}, metadata: object = {}) =>
  newPod(
    { nodeName: 'n1', ...spec },
    { annotations: { 'kubernetes.io/config.mirror': 'x' }, ownerReferences: [owner], ...metadata },
  );

async function messageOf(request: AdmissionRequest, objects = store()): Promise<string> {
  return (await refusalOf(admit(plugins(), objects, { ...request, user: n1 }))).message ?? '';
}

await t.test('a mirror pod must be owned by its node, and may reference no API objects', async (t) => {
  await admit(plugins(), store(), { resource: pods, object: mirror(), user: n1 });
  const harmless = [
    { name: 'a', emptyDir: {} },
    { name: 'b', hostPath: { path: '/x' } },
    { name: 'c', projected: { sources: [{ downwardAPI: {} }] } },
  ];
  await admit(plugins(), store(), { resource: pods, object: mirror({ volumes: harmless }), user: n1 });
  const env = (valueFrom: object) => ({ containers: [{ name: 'c', image: 'i', env: [{ name: 'e', valueFrom }] }] });
  const envFrom = (source: object) => ({ initContainers: [{ name: 'i', image: 'i', envFrom: [source] }] });
  const volume = (source: object) => ({ volumes: [{ name: 'v', ...source }] });
  const projected = (source: object) => volume({ projected: { sources: [source] } });
  for (const [spec, kind] of [
    [{ serviceAccountName: 'default' }, 'serviceaccounts'],
    [env({ secretKeyRef: { name: 's', key: 'k' } }), 'secrets'],
    [envFrom({ secretRef: { name: 's' } }), 'secrets'],
    [{ imagePullSecrets: [{ name: 's' }] }, 'secrets'],
    [volume({ secret: { secretName: 's' } }), 'secrets'],
    [volume({ iscsi: { secretRef: { name: 's' } } }), 'secrets'],
    [projected({ secret: { name: 's' } }), 'secrets'],
    [env({ configMapKeyRef: { name: 'm', key: 'k' } }), 'configmaps'],
    [envFrom({ configMapRef: { name: 'm' } }), 'configmaps'],
    [volume({ configMap: { name: 'm' } }), 'configmaps'],
    [projected({ configMap: { name: 'm' } }), 'configmaps'],
    [projected({ serviceAccountToken: { path: 'token' } }), 'serviceaccounts (via projected volumes)'],
    [projected({ clusterTrustBundle: { path: 'x' } }), 'clustertrustbundles'],
    [projected({ podCertificate: { signerName: 'x' } }), 'podcertificates'],
    [volume({ persistentVolumeClaim: { claimName: 'c' } }), 'persistentvolumeclaims'],
    [volume({ ephemeral: { volumeClaimTemplate: {} } }), 'persistentvolumeclaims (via ephemeral volumes)'],
    [volume({ csi: { driver: 'd' } }), 'csidrivers (via CSI volumes)'],
    [volume({ glusterfs: { endpoints: 'e' } }), 'endpoints (via glusterFS volumes)'],
    [volume({ configMap: {} }), 'configmaps (via configmap volumes)'],
    [volume({ secret: {} }), 'secrets (via secret volumes)'],
    [volume({ azureFile: {} }), 'secrets (via azureFile volumes)'],
    [projected({ configMap: {} }), 'configmaps (via projected volumes)'],
    [projected({ secret: {} }), 'secrets (via projected volumes)'],
    [{ volumes: [...harmless, { name: 'v', csi: { driver: 'd' } }] }, 'csidrivers (via CSI volumes)'],
    [{ resourceClaims: [{ name: 'gpu' }] }, 'resourceclaims'],
  ] as const)
    t.equal(
      await messageOf({ resource: pods, object: mirror(spec) }),
      `pods "p" is forbidden: node "n1" can not create pods that reference ${kind}`,
    );
  for (const [ownerReferences, why] of [
    [[], 'can only create pods with an owner reference set to itself'],
    [[owner, owner], 'can only create pods with a single owner reference set to itself'],
    [[{ ...owner, name: 'n2' }], 'can only create pods with an owner reference set to itself'],
    [[{ ...owner, kind: 'Pod' }], 'can only create pods with an owner reference set to itself'],
    [[{ ...owner, controller: undefined }], 'can only create pods with a controller owner reference set to itself'],
    [[{ ...owner, blockOwnerDeletion: true }], 'must not set blockOwnerDeletion on an owner reference'],
  ] as const)
    t.equal(
      await messageOf({ resource: pods, object: mirror({}, { ownerReferences }) }),
      `pods "p" is forbidden: node "n1" ${why}`,
    );
  t.equal(
    await messageOf({ resource: pods, object: mirror({}, { ownerReferences: [{ ...owner, uid: 'old' }] }) }),
    'pods "p" is forbidden: node n1 UID mismatch: expected old got n1-uid',
  );
  t.match(
    await messageOf({ resource: pods, object: mirror({ nodeName: 'n2' }) }),
    /can only create pods with spec\.nodeName set to itself$/u,
  );
  const withoutUid = mirror({}, { ownerReferences: [{ ...owner, uid: undefined }] });
  t.equal(await messageOf({ resource: pods, object: withoutUid }, cluster()), 'nodes "n1" not found');
  const bySomebody = { resource: pods, object: mirror(volume({ secret: { secretName: 's' } })) };
  t.match(await refusalOf(admit(plugins(), store(), bySomebody)), { message: /mirror pod may not reference secrets/u });
});

await t.test('a kubelet may write only the objects of its own node', async (t) => {
  const named = (name: string, more: object = {}, namespace?: string) => ({ metadata: { name, namespace }, ...more });
  const spec = { nodeName: 'n2' };
  for (const [resource, object, why] of [
    [csiNodes, named('n2'), 'can only access CSINode with the same name as the requesting node'],
    [
      leases,
      named('n2', {}, 'kube-node-lease'),
      'can only access node lease with the same name as the requesting node',
    ],
    [leases, named('n1', {}, 'kube-system'), 'can only access leases in the "kube-node-lease" system namespace'],
    [
      resourceSlices,
      named('s', { spec }),
      'can only create ResourceSlice with the same NodeName as the requesting node',
    ],
    [persistentVolumeClaims, named('c', {}, 'ns'), 'may only update PVC status'],
  ] as readonly (readonly [Resource, AdmissionRequest['object'] & object, string])[]) {
    const objects = store();
    for (const name of ['kube-node-lease', 'kube-system'])
      objects.set({ ...nodes, resource: 'namespaces' }, { metadata: { name } });
    t.match(await messageOf({ resource, object }, objects), containing(why));
  }
  await admit(plugins(), store(), { resource: csiNodes, object: named('n1'), user: n1 });
  const owned = { metadata: { name: 'n1', ownerReferences: [owner] } };
  t.match(
    await messageOf({ resource: nodes, operation: 'UPDATE', object: owned, oldObject: named('n1') }),
    /node "n1" is not allowed to modify ownerReferences/u,
  );
});

await t.test('a kubelet may update only the resize status of a PVC', async (t) => {
  const claim = (status: object, labels: object = {}) => ({
    metadata: { name: 'c', namespace: 'ns', labels },
    spec: { volumeName: 'v' },
    status: { phase: 'Bound', ...status },
  });
  const update = { resource: persistentVolumeClaims, operation: 'UPDATE', subresource: 'status', user: n1 } as const;
  const oldObject = claim({ capacity: { storage: '1Gi' } });
  await admit(plugins(), store(), { ...update, oldObject, object: claim({ capacity: { storage: '2Gi' } }) });
  for (const object of [claim({ phase: 'Lost' }), claim({}, { a: 'b' }), { ...claim({}), spec: {} }])
    t.match(await messageOf({ ...update, oldObject, object }), /not allowed to update fields other than/u);
});

await t.test('a kubelet may request tokens only for its pods and their audiences', async (t) => {
  const volumes = [
    { name: 'a', projected: { sources: [{ serviceAccountToken: { path: 't', audience: 'vault' } }] } },
    { name: 'b', projected: { sources: [{ serviceAccountToken: { path: 't' } }] } },
    { name: 'c', csi: { driver: 'inline' } },
    { name: 'd', persistentVolumeClaim: { claimName: 'claim' } },
  ];
  const noToken = [{ name: 'a', projected: { sources: [{ downwardAPI: {} }] } }];
  const metadata = { name: 'p', namespace: 'ns', uid: 'p-uid' };
  const driver = (name: string) => ({
    metadata: { name },
    spec: { tokenRequests: [{ audience: 'shared' }, { audience: `for-${name}` }] },
  });
  const objects = store()
    .set(pods, { metadata, spec: { nodeName: 'n1', containers: [], volumes } })
    .set(pods, { metadata: { ...metadata, name: 'bare' }, spec: { nodeName: 'n1', containers: [], volumes: noToken } })
    .set(pods, { metadata: { ...metadata, name: 'far' }, spec: { nodeName: 'n2', containers: [], volumes } })
    .set(persistentVolumeClaims, { metadata: { name: 'claim', namespace: 'ns' }, spec: { volumeName: 'pv' } })
    .set(persistentVolumes, { metadata: { name: 'pv' }, spec: { csi: { driver: 'bound', volumeHandle: 'x' } } })
    .set(csiDrivers, driver('inline'))
    .set(csiDrivers, driver('bound'));
  const authorizer = createAuthorizer({ modes: ['RBAC'] });
  const group = 'rbac.authorization.k8s.io';
  const rules = [
    {
      verbs: ['request-serviceaccounts-token-audience'],
      apiGroups: [''],
      resources: ['registry'],
      resourceNames: ['sa'],
    },
  ];
  const role = { kind: 'ClusterRole', name: 'registry' };
  const subjects = [{ kind: 'Group', name: 'system:nodes' }];
  for (const [resource, more] of [
    ['clusterroles', { rules }],
    ['clusterrolebindings', { roleRef: role, subjects }],
  ] as const)
    authorizer.observe({
      type: 'ADDED',
      resource: { group, resource },
      object: { apiVersion: `${group}/v1`, kind: '', metadata: { name: 'registry', uid: 'uid' }, ...more },
    });
  const ask = async (audiences: readonly string[], pod = 'p', more: object = {}): Promise<unknown> => {
    const boundObjectRef = { kind: 'Pod', apiVersion: 'v1', name: pod, uid: 'p-uid', ...more };
    const object = { metadata: { name: 'sa', namespace: 'ns' }, spec: { audiences, boundObjectRef } };
    return await admit(plugins({ authorizer }), objects, {
      resource: serviceAccounts,
      subresource: 'token',
      object,
      user: n1,
    });
  };
  for (const audience of ['vault', 'for-inline', 'for-bound', 'registry']) await ask([audience]);
  await ask([]);
  for (const [asked, why] of [
    [ask(['other']), 'system:node:n1 is not authorized to request tokens for audience "other"'],
    [ask([], 'bare'), 'system:node:n1 is not authorized to request tokens for audience ""'],
    [ask(['vault', 'for-inline']), 'node may only request 0 or 1 audiences'],
    [ask([], 'far'), 'node requested token bound to a pod scheduled on a different node'],
    [ask([], 'p', { uid: '' }), 'node requested token with a pod binding without a uid'],
    [ask([], 'p', { kind: 'Secret' }), 'node requested token not bound to a pod'],
    [ask([], 'p', { apiVersion: 'example.com/v1' }), 'node requested token not bound to a pod'],
    [ask([], ''), 'node requested token not bound to a pod'],
    [ask([], 'p', { uid: 'old' }), 'the UID in the bound object reference (old) does not match'],
    [ask([], 'gone'), 'pods "gone" not found'],
  ] as const)
    t.match((await refusalOf(asked)).message, containing(why));
});

await t.test('a kubelet may request certificates only for its own name', async (t) => {
  const ask = async (names: readonly string[], signerName: string): Promise<unknown> => {
    const request = await signingRequestFor([{ O: ['system:nodes'] }, ...names.map((name) => ({ CN: [name] }))]);
    const object = { metadata: { name: 'csr' }, spec: { signerName, request, usages: [] } };
    return await admit(plugins(), store(), { resource: certificateSigningRequests, object, user: n1 });
  };
  for (const signer of ['kubernetes.io/kube-apiserver-client-kubelet', 'kubernetes.io/kubelet-serving']) {
    await ask(['system:node:n1'], signer);
    for (const names of [['system:node:n2'], ['system:node:n1', 'system:node:n2'], []])
      t.match((await refusalOf(ask(names, signer))).message, /can only create a node CSR with CN=system:node:n1/u);
  }
  await ask(['anything'], 'example.com/other');
  const object = { metadata: { name: 'csr' }, spec: { signerName: 'kubernetes.io/kubelet-serving', request: '' } };
  t.match(await messageOf({ resource: certificateSigningRequests, object }), /unable to parse csr/u);
});

await t.test('a kubelet that is authorized to delete a CertificateSigningRequest may do so', async (t) => {
  const oldObject = { metadata: { name: 'csr' }, spec: { signerName: 'kubernetes.io/kubelet-serving' } };
  await t.resolves(
    admit(plugins(), store(), { resource: certificateSigningRequests, operation: 'DELETE', oldObject, user: n1 }),
  );
});

await t.test(
  "a kubelet cannot read another node's pod by deleting it again, and its stale update conflicts",
  async (t) => {
    await using storage = await startVirtualStore();
    const tokens = 'admin,admin,admin,"system:masters"\nn1,system:node:n1,n1,"system:nodes"\n';
    await using api = await ApiFixture.start(storage, { tokens });
    const path = '/api/v1/namespaces/default/pods';
    await api.request('POST', path, {
      body: { metadata: { name: 'p' }, spec: { nodeName: 'n2', containers: [{ name: 'c', image: 'i' }] } },
    });
    t.equal((await api.request('DELETE', `${path}/p`)).status, 200);
    t.equal((await api.request('DELETE', `${path}/p`, { token: 'n1' })).status, 403);
    const { body } = await api.request('POST', '/api/v1/nodes', { token: 'n1', body: { metadata: { name: 'n1' } } });
    await api.request('PATCH', '/api/v1/nodes/n1', {
      type: 'application/merge-patch+json',
      body: { spec: { taints: null } },
    });
    t.equal((await api.request('PUT', '/api/v1/nodes/n1', { token: 'n1', body })).status, 409);
  },
);

const user = { name: 'system:node:n1', groups: ['system:nodes'] };
const asKubelet = async (request: AdmissionRequest): Promise<unknown> =>
  await admit([nodeRestriction(undefined)], cluster(), { ...request, user });

await t.test('a kubelet cannot change labels or resource claim statuses through pods/status', async (t) => {
  const pod = (labels: object, status: object) => ({ ...newPod({ nodeName: 'n1' }, { labels }), status });
  const update = async (labels: object, status: object): Promise<unknown> =>
    await asKubelet({
      resource: pods,
      operation: 'UPDATE',
      subresource: 'status',
      object: pod(labels, status),
      oldObject: pod({ app: 'a' }, {}),
    });
  await t.resolves(update({ app: 'a' }, { phase: 'Running' }));
  for (const [labels, status, message] of [
    [{ app: 'b' }, {}, /cannot update labels through pod status$/u],
    [{}, {}, /cannot update labels through pod status$/u],
    [{ app: 'a' }, { resourceClaimStatuses: [{ name: 'gpu' }] }, /cannot update resource claim stat/u],
    [{ app: 'a' }, { extendedResourceClaimStatus: { resourceClaimName: 'c' } }, /cannot update extended resource/u],
  ] as const)
    await t.rejects(update(labels, status), { code: 403, message }, JSON.stringify({ labels, status }));
});

await t.test('NodeRestriction admits the deletion of a Node only by its own kubelet', async (t) => {
  const remove = async (name: string): Promise<unknown> =>
    await asKubelet({
      resource: nodes,
      operation: 'DELETE',
      oldObject: { metadata: { name }, spec: { taints: [{ key: 'k', effect: 'NoSchedule' }] } },
    });
  await t.resolves(remove('n1'));
  await t.rejects(remove('n2'), { code: 403, message: /node "n1" is not allowed to modify node "n2"$/u });
});

const outcomeOf = async (request: AdmissionRequest, objects = cluster()): Promise<string> =>
  await admit([nodeRestriction(undefined)], objects, { user, ...request }).then(
    () => 'admitted',
    ({ message }: Error) => message,
  );
const ADMITTED = /^admitted$/u;

await t.test('a kubelet may delete and evict only its own pods, and may use no other pod operation', async (t) => {
  const [own, far] = [newPod({ nodeName: 'n1' }, { name: 'own' }), newPod({ nodeName: 'n2' }, { name: 'far' })];
  const objects = cluster().set(pods, own).set(pods, far);
  const eviction = (name: string) => ({ subresource: 'eviction', object: { metadata: { name, namespace: 'ns' } } });
  const update = { operation: 'UPDATE', object: own, oldObject: own } as const;
  for (const [request, outcome] of [
    [{ operation: 'DELETE', oldObject: own }, ADMITTED],
    [eviction('own'), ADMITTED],
    [eviction('far'), /can only evict pods with spec\.nodeName set to itself$/u],
    [eviction('gone'), /^pods "gone" not found$/u],
    [update, /unexpected operation "UPDATE", node "n1" can only create and delete mirror pods$/u],
    [{ ...update, subresource: 'eviction' }, /unexpected operation "UPDATE"$/u],
    [{ ...update, subresource: 'ephemeralcontainers' }, /unexpected pod subresource "ephemeralcontainers"/u],
    [{ subresource: 'binding', object: own }, /unexpected pod subresource "binding"/u],
    [{ subresource: 'status', object: own }, /unexpected operation "CREATE"$/u],
  ] as const)
    t.match(await outcomeOf({ resource: pods, ...request }, objects), outcome);
});

await t.test("a kubelet cannot set, change or remove its Node's labels in the reserved domains", async (t) => {
  for (const [label, isAllowed] of Object.entries({
    'kubernetes.io': true,
    'notkubernetes.io/a': true,
    'a.kubernetes.io.example.com/a': true,
    'kubernetes.io/os': true,
    'node.kubernetes.io/a': true,
    'a.kubelet.kubernetes.io/a': true,
    'kubernetes.io/role': false,
    'k8s.io/a': false,
    'a.k8s.io/a': false,
    'notnode.kubernetes.io/a': false,
    'a.node.kubernetes.io.k8s.io/a': false,
    'node-restriction.kubernetes.io/a': false,
    'a.node-restriction.kubernetes.io/a': false,
  })) {
    const node = (value?: string) => ({
      metadata: { name: 'n1', labels: value === undefined ? {} : { [label]: value } },
    });
    const update = async (before?: string, after?: string): Promise<string> =>
      await outcomeOf({ resource: nodes, operation: 'UPDATE', oldObject: node(before), object: node(after) });
    const created = await outcomeOf({ resource: nodes, object: node('a') });
    for (const outcome of [created, await update(undefined, ''), await update('a', 'b'), await update('a')])
      t.match(outcome, isAllowed ? ADMITTED : containing(`labels: ${label}`), label);
    t.equal(await update('a', 'a'), 'admitted', `${label} is unchanged`);
  }
});

await t.test("a kubelet may keep or remove its Node's configSource, but not set it", async (t) => {
  const node = (name?: string) => ({
    metadata: { name: 'n1' },
    spec: name === undefined ? {} : { configSource: { configMap: { name } } },
  });
  t.match(await outcomeOf({ resource: nodes, object: node('a') }), /with a non-nil configSource$/u);
  for (const [before, after, outcome] of [
    ['a', 'a', ADMITTED],
    ['a', undefined, ADMITTED],
    [undefined, 'a', /not allowed to update configSource/u],
    ['a', 'b', /not allowed to update configSource/u],
  ] as const)
    t.match(
      await outcomeOf({ resource: nodes, operation: 'UPDATE', oldObject: node(before), object: node(after) }),
      outcome,
    );
});

await t.test('a kubelet may create, update and delete the ResourceSlices of its own node', async (t) => {
  const slice = (nodeName: string) => ({ metadata: { name: 's' }, spec: { nodeName } });
  for (const [request, outcome] of [
    [{ object: slice('n1') }, ADMITTED],
    [{ operation: 'UPDATE', object: slice('n1'), oldObject: slice('n1') }, ADMITTED],
    [{ operation: 'DELETE', oldObject: slice('n1') }, ADMITTED],
    [{ operation: 'DELETE', oldObject: slice('n2') }, /can only delete ResourceSlice with the same NodeName/u],
  ] as const)
    t.match(await outcomeOf({ resource: resourceSlices, ...request }), outcome);
});

await t.test('NodeRestriction applies to users with both the group and the name prefix of a node', async (t) => {
  for (const [name, groups, outcome] of [
    ['system:node:', ['system:nodes'], /could not determine node from user "system:node:"$/u],
    ['system:node:n1', [], ADMITTED],
    ['oidc:system:node:n1', ['system:nodes'], ADMITTED],
  ] as const)
    t.match(await outcomeOf({ resource: pods, object: newPod(), user: { name, groups } }), outcome, name);
});
