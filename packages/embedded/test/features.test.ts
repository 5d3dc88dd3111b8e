// The features of an embedded cluster, used over HTTPS with a client certificate.
import { equal } from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import {
  certificateSigningRequests,
  configMaps,
  customResourceDefinitions,
  endpointSlices,
  nodes,
  persistentVolumeClaims,
  pods,
  secrets,
  services,
  type Pod,
} from '@naru/api';
import { RestClient, type RestClientOptions } from '@naru/client';
import { https, newCertificateRequest } from '@naru/component';
import { testEnvironment } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { start } from '../src/index.ts';

const cluster = await start({ nodes: 2, time: 'frozen' }, testEnvironment());
const cleanup = new AsyncDisposableStack();
cleanup.use(cluster);
t.teardown(async () => await cleanup.disposeAsync());

const connect = (options: Omit<RestClientOptions, 'server'>): RestClient =>
  cleanup.use(new RestClient({ server: cluster.server, ...options }));
const tls = await cluster.issueCertificate({ user: 'tester', groups: ['system:masters'] });
const client = connect({ tls });
const inDefault = { namespace: 'default' };
const base64 = (text: string): string => Buffer.from(text).toString('base64');
const decode = (text = ''): string => Buffer.from(text, 'base64').toString();

async function userOf(options: Omit<RestClientOptions, 'server'>): Promise<unknown> {
  const body = { apiVersion: 'authentication.k8s.io/v1', kind: 'SelfSubjectReview' };
  const review = await connect(options).raw('POST', '/apis/authentication.k8s.io/v1/selfsubjectreviews', { body });
  return (review as { status: { userInfo: unknown } }).status.userInfo;
}

async function runPod(name: string, spec: Partial<Pod['spec']> = {}): Promise<Pod> {
  const metadata = { name, labels: { app: name } };
  await client.create(
    pods,
    { apiVersion: 'v1', kind: 'Pod', metadata, spec: { containers: [{ name, image: 'nginx' }], ...spec } },
    inDefault,
  );
  await cluster.settle();
  const pod = await client.get(pods, name, inDefault);
  equal(pod.status?.phase, 'Running');
  return pod;
}

interface Review {
  readonly request: { readonly uid: string; readonly desiredAPIVersion?: string; readonly objects?: readonly object[] };
}

async function serveWebhook(
  respond: (request: Review['request']) => object,
): Promise<{ url: string; caBundle: string }> {
  const { cert, key, ca } = await cluster.issueCertificate({ hosts: ['127.0.0.1'] });
  const server = https.createServer({ cert, key }, (request, response) => {
    void (json(request) as Promise<Review>).then(({ request: asked, ...review }) =>
      response
        .setHeader('content-type', 'application/json')
        .end(JSON.stringify({ ...review, response: { uid: asked.uid, ...respond(asked) } })),
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  cleanup.defer(() => void server.close());
  return { url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`, caBundle: base64(ca) };
}

await t.test('requests are authenticated and authorized, also in process', async (t) => {
  await t.rejects(connect({ tls: { ca: tls.ca } }).list(pods), { code: 401 });
  await t.rejects(connect({ ...cluster.api, bearerToken: 'wrong' }).list(pods), { code: 401 });
  await t.rejects(connect({ tls: await cluster.issueCertificate({ user: 'jane' }) }).list(pods), { code: 403 });
});

await t.test('a pod runs, has an empty log, and is an endpoint of its Service', async (t) => {
  const pod = await runPod('web');
  t.equal(await client.raw('GET', '/api/v1/namespaces/default/pods/web/log'), '');
  await t.rejects(
    client.raw('GET', '/api/v1/namespaces/default/pods/web/log?previous=true'),
    /previous terminated container/u,
  );
  const spec = { selector: { app: 'web' }, ports: [{ port: 80 }] };
  await client.create(services, { apiVersion: 'v1', kind: 'Service', metadata: { name: 'web' }, spec }, inDefault);
  await cluster.settle();
  const { items } = await client.list(endpointSlices, { labelSelector: 'kubernetes.io/service-name=web' });
  t.same(items[0]?.endpoints?.find((each) => each.conditions?.ready === true)?.addresses, [pod.status?.podIP]);
});

await t.test('a claim binds with the default StorageClass', async (t) => {
  const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
  await client.create(
    persistentVolumeClaims,
    { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: 'data' }, spec },
    inDefault,
  );
  await runPod('db', { volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }] });
  t.match(await client.get(persistentVolumeClaims, 'data', inDefault), {
    spec: { storageClassName: 'standard' },
    status: { phase: 'Bound' },
  });
});

await t.test('ServiceAccount tokens work with the published CA', async (t) => {
  const ca = (await client.get(configMaps, 'kube-root-ca.crt', inDefault)).data?.['ca.crt'] ?? '';
  const body = { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenRequest', spec: {} };
  const requested = await client.raw('POST', '/api/v1/namespaces/default/serviceaccounts/default/token', { body });
  const metadata = { name: 'token', annotations: { 'kubernetes.io/service-account.name': 'default' } };
  await client.create(
    secrets,
    { apiVersion: 'v1', kind: 'Secret', metadata, type: 'kubernetes.io/service-account-token' },
    inDefault,
  );
  await cluster.settle();
  const stored = (await client.get(secrets, 'token', inDefault)).data?.['token'];
  for (const bearerToken of [(requested as { status: { token: string } }).status.token, decode(stored)])
    t.match(await userOf({ tls: { ca }, bearerToken }), { username: 'system:serviceaccount:default:default' });
});

await t.test('an approved CertificateSigningRequest gives a certificate that the API server accepts', async (t) => {
  const { request, key } = await newCertificateRequest([{ CN: ['joe'] }]);
  const spec = { request: base64(request), signerName: 'kubernetes.io/kube-apiserver-client', usages: ['client auth'] };
  const created = await client.create(certificateSigningRequests, {
    apiVersion: 'certificates.k8s.io/v1',
    kind: 'CertificateSigningRequest',
    metadata: { name: 'joe' },
    spec,
  });
  const status = { conditions: [{ type: 'Approved', status: 'True' }] };
  await client.update(certificateSigningRequests, { ...created, status }, { subresource: 'approval' });
  await cluster.settle();
  const cert = decode((await client.get(certificateSigningRequests, 'joe')).status?.certificate);
  t.ok(new X509Certificate(cert).checkIssued(new X509Certificate(tls.ca)));
  t.match(await userOf({ tls: { ca: tls.ca, cert, key } }), { username: 'joe' });
});

await t.test('a conversion webhook is called by URL', async (t) => {
  const clientConfig = await serveWebhook(({ desiredAPIVersion: apiVersion, objects = [] }) => ({
    result: { status: 'Success' },
    convertedObjects: objects.map((each) => ({ ...each, apiVersion, converted: true })),
  }));
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
  const spec = {
    group: 'example.com',
    scope: 'Cluster',
    names: { plural: 'ferries', kind: 'Ferry' },
    versions: ['v1', 'v2'].map((name) => ({ name, served: true, storage: name === 'v1', schema })),
    conversion: { strategy: 'Webhook', webhook: { conversionReviewVersions: ['v1'], clientConfig } },
  };
  await client.create(customResourceDefinitions, {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: 'ferries.example.com' },
    spec,
  });
  const body = { apiVersion: 'example.com/v1', kind: 'Ferry', metadata: { name: 'one' } };
  await cluster.settle();
  await client.raw('POST', '/apis/example.com/v1/ferries', { body });
  t.match(await client.raw('GET', '/apis/example.com/v2/ferries/one'), {
    apiVersion: 'example.com/v2',
    converted: true,
  });
});

await t.test('an admission webhook is called by URL, and sees the identities of the components', async (t) => {
  const users = new Set<string>();
  const clientConfig = await serveWebhook((request) => {
    users.add((request as unknown as { userInfo: { username: string } }).userInfo.username);
    return { allowed: true };
  });
  const rules = [{ apiGroups: [''], apiVersions: ['v1'], operations: ['*'], resources: ['pods/*', 'serviceaccounts'] }];
  const webhooks = [
    { name: 'all.example.com', clientConfig, rules, sideEffects: 'None', admissionReviewVersions: ['v1'] },
  ];
  const body = {
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: 'ValidatingWebhookConfiguration',
    metadata: { name: 'all' },
    webhooks,
  };
  await client.raw('POST', '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations', { body });
  await cluster.settle();
  await client.raw('POST', '/api/v1/namespaces', {
    body: { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'new' } },
  });
  const pod = await runPod('watched');
  for (const user of ['kube-controller-manager', 'kube-scheduler', `node:${pod.spec?.nodeName ?? ''}`])
    t.ok(users.has(`system:${user}`), user);
});

await t.test('a restarted node keeps its port and serves logs again', async (t) => {
  const name = (await client.get(pods, 'web', inDefault)).spec?.nodeName ?? '';
  const portOf = async (): Promise<unknown> => (await client.get(nodes, name)).status?.daemonEndpoints;
  const log = async (): Promise<unknown> => await client.raw('GET', '/api/v1/namespaces/default/pods/web/log');
  const before = await portOf();
  await cluster.stopNode(name);
  await t.rejects(log(), { code: 500 });
  await cluster.startNode(name);
  await cluster.settle();
  t.equal(await log(), '');
  t.same(await portOf(), before);
  await t.rejects(cluster.stopNode('node-3'), /has no node "node-3"/u);
});
