// naru up --disable: what a disabled add-on removes and keeps, and what an enabled one restores.
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { addonRoles } from '@naru/api';
import { eventually, ProcessCluster } from '@naru/testkit';
import t from '@naru/testkit/tap';

const GATEWAY_GROUP = 'gateway.networking.k8s.io';
const RBAC = 'rbac.authorization.k8s.io';

const gatewayCrds = Object.entries({
  gatewayclasses: 'GatewayClass',
  gateways: 'Gateway',
  httproutes: 'HTTPRoute',
  referencegrants: 'ReferenceGrant',
})
  .map(
    ([plural, kind]) => `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: ${plural}.${GATEWAY_GROUP}, annotations: { api-approved.kubernetes.io: unapproved } }
spec:
  group: ${GATEWAY_GROUP}
  names: { plural: ${plural}, kind: ${kind} }
  scope: ${kind === 'GatewayClass' ? 'Cluster' : 'Namespaced'}
  versions:
    - { name: ${kind === 'ReferenceGrant' ? 'v1beta1' : 'v1'}, served: true, storage: true, subresources: { status: {} },
        schema: { openAPIV3Schema: { type: object, x-kubernetes-preserve-unknown-fields: true } } }
`,
  )
  .join('---');

const workload = `---
{ apiVersion: v1, kind: Service, metadata: { name: web }, spec: { type: LoadBalancer, ports: [{ port: 8080 }] } }
---
{ apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: { name: web },
  spec: { defaultBackend: { service: { name: web, port: { number: 8080 } } } } }
---
{ apiVersion: ${GATEWAY_GROUP}/v1, kind: Gateway, metadata: { name: web },
  spec: { gatewayClassName: naru, listeners: [{ name: http, protocol: HTTP, port: 8080 }] } }
---
{ apiVersion: v1, kind: PersistentVolumeClaim, metadata: { name: data },
  spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } } }
---
apiVersion: v1
kind: Pod
metadata: { name: writer }
spec:
  restartPolicy: Never
  volumes: [{ name: data, persistentVolumeClaim: { claimName: data } }]
  containers:
    - { name: c, image: host, command: [sh, -c, 'echo kept > data/file'], volumeMounts: [{ name: data, mountPath: /data }] }
`;

/** The objects of upstream's metrics-server that have the names of the built-in one's. */
const metricsServer = `---
{ apiVersion: ${RBAC}/v1, kind: ClusterRole, metadata: { name: 'system:aggregated-metrics-reader' }, rules: [] }
---
{ apiVersion: ${RBAC}/v1, kind: ClusterRole, metadata: { name: 'system:metrics-server' },
  rules: [{ apiGroups: [''], resources: [nodes], verbs: [get] }] }
---
{ apiVersion: ${RBAC}/v1, kind: ClusterRoleBinding, metadata: { name: 'system:metrics-server' },
  roleRef: { apiGroup: ${RBAC}, kind: ClusterRole, name: 'system:metrics-server' },
  subjects: [{ kind: ServiceAccount, name: metrics-server, namespace: kube-system }] }
---
{ apiVersion: v1, kind: Service, metadata: { name: metrics-server, namespace: kube-system },
  spec: { selector: { app: metrics }, ports: [{ port: 443 }] } }
---
{ apiVersion: apiregistration.k8s.io/v1, kind: APIService, metadata: { name: v1beta1.metrics.k8s.io },
  spec: { group: metrics.k8s.io, version: v1beta1, groupPriorityMinimum: 1, versionPriority: 1, insecureSkipTLSVerify: true,
    service: { name: metrics-server, namespace: kube-system } } }
`;

const replacements = `${metricsServer}---
{ apiVersion: v1, kind: Service, metadata: { name: kube-dns, namespace: kube-system }, spec: { ports: [{ port: 53 }] } }
---
{ apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: { name: standard }, provisioner: example.com/p }
---
{ apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: { name: naru }, spec: { controller: naru.dev/ingress } }
`;

const cluster = await ProcessCluster.start({ flags: ['--compact', '--nodes=1'] });
t.teardown(async () => await cluster[Symbol.asyncDispose]());

const withManifest = async (input: string, ...args: readonly string[]): Promise<string> =>
  (await cluster.kubectlResult([...args, '--filename=-'], { input })).stdout;
const get = async (what: string, path: string): Promise<string> =>
  await cluster.kubectl('get', ...what.split(' '), `--output=jsonpath=${path}`);

/** The names of the objects that look like an add-on's. */
async function addonObjects(): Promise<readonly string[]> {
  const kinds =
    'clusterroles,clusterrolebindings,roles,rolebindings,apiservices,services,endpointslices,leases,ingressclasses,gatewayclasses,sc';
  const output = await cluster.kubectl('get', kinds, '--all-namespaces', '--output=name');
  // The name of a Gateway's EndpointSlice has a part of its Service's UID.
  const names = output.replaceAll(/-[\da-f]{8}-/gu, '-').split('\n');
  // The Lease naru-watch is the store observer's, and exists only while that probes writes.
  return names.filter((each) =>
    /\/(?:kube-dns|standard|.*(?:metrics|ingress|cluster-dns|naru(?!-watch)|balancer-pool))/u.test(each),
  );
}

const addresses = async (): Promise<readonly string[]> => [
  await get('service/web', '{.status.loadBalancer.ingress[*].ip}'),
  await get('ingress/web', '{.status.loadBalancer.ingress[*].ip}'),
  await get('gateway/web', '{.status.addresses[*].value}'),
];
const untilPublished = async (): Promise<unknown> => await eventually(async () => !(await addresses()).includes(''));
const untilMetrics = async (): Promise<string> => await eventually(async () => await cluster.kubectl('top', 'nodes'));

async function restart(...flags: readonly string[]): Promise<void> {
  await cluster.naru('down');
  await cluster.up(flags);
}

let builtIn: readonly string[] = [];

await t.test("metrics-server restores its objects after upstream's manifest is deleted", async (t) => {
  await withManifest(gatewayCrds, 'create');
  await eventually(async () => await withManifest(workload, 'apply'));
  await untilPublished();
  await untilMetrics();
  builtIn = await addonObjects();
  await withManifest(metricsServer, 'delete');
  await eventually(async () => assert.deepEqual(await addonObjects(), builtIn));
  t.match(await untilMetrics(), /^node-1 /mu);
});

await t.test("disabled add-ons leave no process, object or address, and keep users' objects and data", async (t) => {
  await eventually(async () => (await get('pod/writer', '{.status.phase}')) === 'Succeeded');
  await restart(`--disable=${Object.keys(addonRoles).join()}`);
  t.same(await addonObjects(), []);
  t.same(await addresses(), ['', '', '']);
  t.notMatch(await cluster.naru('status'), /ingress|cluster-dns|metrics-server/u);
  const volume = await get('pv', '{..local.path}');
  t.equal(readFileSync(join(volume, 'file'), 'utf8'), 'kept\n');
  await cluster.kubectl('delete', 'pod/writer', 'pvc/data');
  await eventually(() => !existsSync(volume));
});

await t.test('replacements with the same names, and their addresses, survive a restart', async (t) => {
  const uids = await withManifest(replacements, 'create', '--output=jsonpath={.metadata.uid} ');
  const patch = JSON.stringify({ status: { loadBalancer: { ingress: [{ ip: '127.0.0.9' }] } } });
  for (const each of ['service/web', 'ingress/web'])
    await cluster.kubectl('patch', each, '--subresource=status', '--type=merge', `--patch=${patch}`);
  await restart();
  t.equal(await withManifest(replacements, 'get', '--output=jsonpath={.items[*].metadata.uid} '), uids);
  t.same(await addresses(), ['127.0.0.9', '127.0.0.9', '']);
  await withManifest(replacements, 'delete');
});

await t.test('enabling the add-ons restores them', async (t) => {
  await restart('--disable=');
  await eventually(async () => assert.deepEqual(await addonObjects(), builtIn));
  await untilPublished();
  t.match(await untilMetrics(), /^node-1 /mu);
});
