// The server between a fake kubelet and a client that acts as the API servers' front proxy.
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { apiServices, configMaps, nodes, pods, services } from '@naru/api';
import { RestClient } from '@naru/client';
import {
  alternativeNames,
  DynamicTls,
  newCertificate,
  selfSign,
  trustedAuthorities,
  type KeyPairPem,
} from '@naru/component';
import { newSelfSignedCertificate } from '@naru/component/self-signed-certificate';
import {
  FakeApiServer,
  FastForwardClock,
  selfSignedCertificate,
  settle,
  testEnvironment,
  VirtualClock,
} from '@naru/testkit';
import t from '@naru/testkit/tap';
import { Agent, request } from 'undici';
import { start } from '../src/server.ts';

/** Self-signed, so that it is also the CA to trust. */
async function newClientCertificate(name: string): Promise<{ readonly cert: string; readonly key: string }> {
  const validity = { notBeforeMs: Date.now() - 60_000, notAfterMs: Date.now() + 3_600_000 };
  return await selfSign({ subject: [{ CN: [name] }], usages: ['client auth'], ...validity });
}

const stack = new AsyncDisposableStack();
t.teardown(async () => await stack.disposeAsync());
const names = { dnsNames: ['localhost'], ipAddresses: ['127.0.0.1'], nowMs: Date.now() };
const frontProxy = await newClientCertificate('front-proxy-client');
const kubeletIdentity = await newSelfSignedCertificate({ ...names, commonName: 'kubelet' });

/** Consecutive samples are ten seconds apart, with five seconds of CPU time. */
let answers = 0;
const kubelet = createServer(kubeletIdentity, (incoming, response) => {
  answers++;
  const [cpuSeconds, at] = [answers * 5, answers * 10_000];
  const labelsOf = (container: string, pod: string): string =>
    `{container="${container}",namespace="default",pod="${pod}"}`;
  const samples = (labels: string, seconds: number): string =>
    `container_cpu_usage_seconds_total${labels} ${seconds} ${at}\ncontainer_memory_working_set_bytes${labels} 2048 ${at}\n`;
  response.end(
    incoming.url === '/metrics/resource'
      ? `node_cpu_usage_seconds_total ${cpuSeconds} ${at}\nnode_memory_working_set_bytes 4096 ${at}\n` +
          samples(labelsOf('web', 'web-1'), cpuSeconds) +
          samples(labelsOf('web', 'web-3'), cpuSeconds) +
          // Its counter decreases, as after a restart.
          samples(labelsOf('restarting', 'web-3'), 1 / answers)
      : undefined,
  );
});
await new Promise<void>((resolve) => kubelet.listen(0, '127.0.0.1', resolve));
stack.defer(() => {
  kubelet.close();
  kubelet.closeAllConnections();
});

const api = stack.use(new FakeApiServer());
const client = stack.use(new RestClient(api.access));
await client.create(configMaps, {
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name: 'extension-apiserver-authentication', namespace: 'kube-system' },
  data: { 'requestheader-client-ca-file': frontProxy.cert },
});
await client.create(nodes, {
  apiVersion: 'v1',
  kind: 'Node',
  metadata: { name: 'node-1' },
  status: {
    addresses: [{ type: 'InternalIP', address: '127.0.0.1' }],
    daemonEndpoints: { kubeletEndpoint: { Port: (kubelet.address() as AddressInfo).port } },
  },
});
for (const name of ['web-1', 'web-2', 'web-3'])
  await client.create(pods, {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default', labels: { app: 'web' } },
    spec: { nodeName: 'node-1', containers: [] },
  });
api.reactor = ({ path }, response) => path === '/api/v1/pods' && response.writeHead(500).end().writableEnded;
const server = stack.use(
  await start(
    {
      api: { ...api.access, tls: { ca: kubeletIdentity.cert } },
      address: { host: '127.0.0.1', port: 0 },
      advertiseAddress: '127.0.0.1',
      resolutionMs: 60_000,
      insecureKubelets: false,
      healthz: undefined,
    },
    testEnvironment({ clock: new FastForwardClock() }),
  ),
);

/** Sends a request as an API server does, with the APIService's port and CA bundle. */
async function ask(
  path: string,
  identity: object = frontProxy,
  host = '127.0.0.1',
  version = 'v1beta1',
): Promise<{ readonly status: number; readonly body: unknown }> {
  const { spec } = await client.get(apiServices, `${version}.metrics.k8s.io`);
  const ca = Buffer.from(spec?.caBundle ?? '', 'base64').toString();
  const agent = new Agent({
    connect: { ...trustedAuthorities(ca), servername: 'metrics-server.kube-system.svc', ...identity },
  });
  try {
    const url = `https://${host}:${spec?.service?.port}/apis/metrics.k8s.io/${version}${path}`;
    const { statusCode, body } = await request(url, { dispatcher: agent });
    return { status: statusCode, body: await body.json() };
  } finally {
    await agent.destroy();
  }
}

await t.test('until its caches have synced, it answers 503 rather than that there are no metrics', async (t) => {
  await settle();
  t.match(await ask('/pods'), { status: 503, body: { reason: 'ServiceUnavailable' } });
  api.reactor = undefined;
});

await t.test('it registers with the aggregation layer, and serves pod and node metrics', async (t) => {
  // Usage needs two samples, and a scrape starts only after the previous one has been recorded.
  for (let i = 0; i < 3; i++) await once(kubelet, 'request');
  const { spec } = await client.get(services, 'metrics-server', { namespace: 'kube-system' });
  t.match(spec, { type: 'ExternalName', externalName: '127.0.0.1' });
  t.match(await ask(''), {
    status: 200,
    body: { kind: 'APIResourceList', resources: [{ name: 'nodes' }, { name: 'pods' }] },
  });
  t.match((await ask('/namespaces/default/pods?labelSelector=app%3Dweb')).body, {
    kind: 'PodMetricsList',
    items: [{ metadata: { name: 'web-1' }, containers: [{ name: 'web', usage: { memory: '2Ki' } }] }],
  });
  t.match((await ask('/nodes/node-1')).body, { window: '10s', usage: { cpu: '500000000n', memory: '4Ki' } });
});

await t.test('v1 serves the same metrics', async (t) => {
  const askV1 = async (path: string) => (await ask(path, frontProxy, undefined, 'v1')).body;
  const apiVersion = 'metrics.k8s.io/v1';
  t.match(await askV1(''), { groupVersion: /v1$/u });
  t.match(await askV1('/nodes'), { apiVersion: /v1$/u, items: [{ apiVersion: /v1$/u, usage: { memory: '4Ki' } }] });
  t.equal(((await askV1('/nodes/node-1')) as { apiVersion: string }).apiVersion, apiVersion);
});

await t.test('unknown pods, unsupported selectors and unauthenticated clients are rejected', async (t) => {
  t.match(await ask('/namespaces/default/pods/web-2'), { status: 404, body: { reason: 'NotFound' } });
  t.match(await ask('/namespaces/default/pods/web-3'), { status: 404 }, 'one of two containers has no usage yet');
  t.match(await ask('/namespaces/other/pods'), { status: 200, body: { items: [] } });
  t.match(await ask('/pods/web-1'), { status: 404 });
  t.match(await ask('/pods?fieldSelector=spec.nodeName%3Dx'), { status: 400 });
  // In TLS 1.3 the client's handshake ends first, so it may see the closed connection instead of the alert.
  const refused = { code: /^(?:ERR_SSL_\w+_ALERT_\w+|ECONNRESET|EPIPE|UND_ERR_SOCKET)$/u };
  await t.rejects(ask('/pods', {}), refused, 'without a certificate');
  await t.rejects(ask('/pods', kubeletIdentity), refused, 'with an untrusted certificate');
});

await t.test('instances on several machines share the APIService', async (t) => {
  const options = { api: api.access, resolutionMs: 60_000, insecureKubelets: false, healthz: undefined };
  const address = { host: '127.0.0.2', port: server.port };
  await using _other = await start({ ...options, address, advertiseAddress: address.host }, testEnvironment());
  const serviceHost = async (): Promise<unknown> =>
    (await client.get(services, 'metrics-server', { namespace: 'kube-system' })).spec?.externalName;
  await settle();
  t.equal(await serviceHost(), address.host);
  for (const host of [address.host, '127.0.0.1']) t.match(await ask('', frontProxy, host), { status: 200 });
  const registered = await client.get(apiServices, 'v1beta1.metrics.k8s.io');
  // A scrape later, the instances have had time to disagree.
  for (let i = 0; i < 2; i++) await once(kubelet, 'request');
  t.equal(await serviceHost(), address.host);
  t.same(await client.get(apiServices, 'v1beta1.metrics.k8s.io'), registered);
});

const another = {
  api: api.access,
  address: { host: '127.0.0.1', port: 0 },
  advertiseAddress: '127.0.0.1',
  resolutionMs: 60_000,
  insecureKubelets: false,
  healthz: undefined,
};

await t.test('API servers can verify an instance that started two years ago', async (t) => {
  const yearMs = 365 * 86_400_000;
  const clock = new VirtualClock(Date.now() - 2 * yearMs);
  await using _ = await start(another, testEnvironment({ clock }));
  await settle();
  await t.rejects(ask(''), { code: 'CERT_HAS_EXPIRED' });
  for (let year = 0; year < 2; year++) {
    clock.stepDate(yearMs);
    await clock.advance(5000);
  }
  t.equal((await ask('')).status, 200);
});

await t.test('a given certificate is published after its renewal, and after a restart', async (t) => {
  const ca = await selfSignedCertificate('ca');
  const issue = (notAfterMs: number): KeyPairPem =>
    newCertificate(
      {
        subject: [{ CN: ['metrics'] }],
        names: alternativeNames(['metrics-server.kube-system.svc']),
        notBeforeMs: 0,
        notAfterMs,
      },
      ca,
    );
  const tls = new DynamicTls(issue(Date.now() - 1000));
  {
    await using _ = await start({ ...another, tls }, testEnvironment());
    await settle();
    await t.rejects(ask(''), { code: 'CERT_HAS_EXPIRED' });
    tls.use(issue(Date.now() + 3_600_000));
    await settle();
    t.equal((await ask('')).status, 200);
    await using _newer = await start(another, testEnvironment());
    await settle();
  }
  await using _restarted = await start({ ...another, tls }, testEnvironment());
  await settle();
  t.equal((await ask('')).status, 200);
});

await t.test('it lists and watches only Running pods', async (t) => {
  const selectors = api.requests
    .filter(({ path }) => path === '/api/v1/pods')
    .map(({ query }) => query.get('fieldSelector'));
  t.same([...new Set(selectors)], ['status.phase=Running']);
});

await t.test('the APIService is left alone if the Service has a selector', async (t) => {
  const { metadata } = await client.get(services, 'metrics-server', { namespace: 'kube-system' });
  const spec = { selector: { 'k8s-app': 'metrics-server' }, ports: [{ port: 443 }] };
  await client.update(services, { apiVersion: 'v1', kind: 'Service', metadata, spec });
  const before = await client.get(apiServices, 'v1beta1.metrics.k8s.io');
  const changed = {
    ...before,
    spec: { ...before.spec, service: { name: 'metrics-server', namespace: 'kube-system', port: 443 } },
  };
  await settle();
  const updated = await client.update(apiServices, changed as typeof before);
  await settle();
  t.same(await client.get(apiServices, 'v1beta1.metrics.k8s.io'), updated);
  await t.rejects(client.get(apiServices, 'v1.metrics.k8s.io'), { code: 404 }, 'the other server may lack v1');
});
