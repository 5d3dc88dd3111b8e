/** APIServices, and the proxy to extension API servers. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer } from 'node:https';
import { connect, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TLSSocket } from 'node:tls';
import { formatFieldError } from '@naru/api';
import t, { containing } from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { alternativeNames, CertificateSigner, DynamicTls, selfSign } from '@naru/component';
import { eventually, runProgram, selfSignedCertificate } from '@naru/testkit';
import { WebSocket, WebSocketServer } from 'ws';
import { apiServiceStrategy } from '../src/registry/strategies/apiregistration/api-service.ts';
import { ApiFixture, startStore, type Answer } from './api-fixture.ts';
import { startProxy } from './kubectl-proxy.ts';
import { objectOf } from './strategies/strategy-fixture.ts';

const registration = '/apis/apiregistration.k8s.io/v1/apiservices';
const group = 'zoo.example.com';
const animals = `/apis/${group}/v1/namespaces/default/animals`;

/** Like Pepr's, the certificates have empty subjects, so OpenSSL takes the server's for self-signed. */
const template = { subject: [], notBeforeMs: Date.now() - 3_600_000, notAfterMs: Date.now() + 3_600_000 };
const authority = await selfSign({ ...template, isCa: true });
const signer = await CertificateSigner.load(authority);
const serving = await signer.issue({ ...template, names: alternativeNames(['zoo.default.svc']) });
const proxyClient = await selfSignedCertificate('front-proxy');

/** An extension server with one resource, as sample-apiserver's, that lists, gets, creates and watches. */
interface Animal {
  apiVersion: string;
  kind: string;
  metadata: { name: string; namespace: string; resourceVersion: string; uid: string; creationTimestamp: string };
  spec?: unknown;
}
const stored = new Map<string, Animal>();
const watchers = new Set<ServerResponse>();
const seen: { url: string; headers: IncomingMessage['headersDistinct']; peer: string | undefined }[] = [];
let isHealthy = true;
let revision = 1;
/** The server's OpenAPI documents are delayed until this resolves. */
const openApiReady = Promise.withResolvers<void>();

const resourceList = {
  kind: 'APIResourceList',
  apiVersion: 'v1',
  groupVersion: `${group}/v1`,
  resources: [
    {
      name: 'animals',
      singularName: 'animal',
      namespaced: true,
      kind: 'Animal',
      verbs: ['create', 'get', 'list', 'watch'],
      shortNames: ['ani'],
    },
    { name: 'cages/example.com/size', singularName: '', namespaced: false, kind: 'Size', verbs: ['get'] },
    { name: 'animals/status', singularName: '', namespaced: true, kind: 'Animal', verbs: ['get'] },
  ],
};
const openApiV3 = {
  openapi: '3.0.0',
  info: { title: 'zoo', version: 'v1' },
  paths: {
    [`/apis/${group}/v1/namespaces/{namespace}/animals`]: {
      get: {
        operationId: 'listAnimals',
        'x-kubernetes-action': 'list',
        'x-kubernetes-group-version-kind': { group, version: 'v1', kind: 'Animal' },
      },
    },
  },
  components: {
    schemas: {
      'com.example.zoo.v1.Animal': {
        type: 'object',
        description: 'An animal of the zoo.',
        properties: { spec: { type: 'object', description: 'What it eats.' } },
        'x-kubernetes-group-version-kind': [{ group, version: 'v1', kind: 'Animal' }],
      },
    },
  },
};
const openApiV2 = {
  swagger: '2.0',
  info: { title: 'zoo', version: 'v1' },
  paths: { [`/apis/${group}/v1/animals`]: { get: { operationId: 'listAnimals' } }, '/apis/apps/v1/x': {} },
  definitions: { 'com.example.zoo.v1.Animal': { type: 'object' } },
};

function json(response: ServerResponse, code: number, value: unknown): void {
  response.writeHead(code, { 'content-type': 'application/json', 'x-zoo': 'yes' }).end(JSON.stringify(value));
}

async function answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { pathname, searchParams } = new URL(request.url ?? '/', 'https://zoo');
  const certificateOf = (request.socket as TLSSocket).getPeerCertificate();
  seen.push({
    url: request.url ?? '',
    headers: request.headersDistinct,
    peer: certificateOf.subject?.CN as string | undefined,
  });
  if (!isHealthy || seen.at(-1)?.peer === 'cut-off') return json(response, 500, {});
  if (pathname === `/apis/${group}/v1`) return json(response, 200, resourceList);
  if (pathname.startsWith('/openapi/')) await openApiReady.promise;
  if (pathname === '/openapi/v3')
    return json(response, 200, {
      paths: { [`apis/${group}/v1`]: { serverRelativeURL: `/openapi/v3/apis/${group}/v1?hash=ABC` } },
    });
  if (pathname === `/openapi/v3/apis/${group}/v1`) return json(response, 200, openApiV3);
  if (pathname === '/openapi/v2') return json(response, 200, openApiV2);
  const match = /^\/apis\/zoo\.example\.com\/v1(?:\/namespaces\/([^/]+))?\/animals(?:\/([^/]+))?$/u.exec(pathname);
  if (match === null) return json(response, 404, { kind: 'Status', code: 404 });
  if (match[2] === 'moved') {
    response
      .writeHead(302, { location: 'https://elsewhere.example.com/', connection: 'x-inner', 'x-inner': '1' })
      .end();
    return;
  }
  if (match[2] === 'same') {
    response.writeHead(304, { etag: '"1"' }).end();
    return;
  }
  if (request.method === 'POST') {
    const chunks: Buffer[] = [];
    for await (const chunk of request as AsyncIterable<Buffer>) chunks.push(chunk);
    const body = JSON.parse(Buffer.concat(chunks).toString()) as Animal;
    const metadata = {
      ...body.metadata,
      namespace: match[1] ?? '',
      resourceVersion: String(++revision),
      uid: body.metadata.name,
      creationTimestamp: '2026-01-01T00:00:00Z',
    };
    const animal = { ...body, metadata };
    stored.set(animal.metadata.name, animal);
    for (const watcher of watchers) watcher.write(`${JSON.stringify({ type: 'ADDED', object: animal })}\n`);
    return json(response, 201, animal);
  }
  if (searchParams.get('watch') !== null) {
    response.writeHead(200, { 'content-type': 'application/json' }).flushHeaders();
    watchers.add(response);
    response.once('close', () => watchers.delete(response));
    return;
  }
  if (match[2] !== undefined) {
    const animal = stored.get(match[2]);
    return animal === undefined
      ? json(response, 404, { kind: 'Status', apiVersion: 'v1', status: 'Failure', reason: 'NotFound', code: 404 })
      : json(response, 200, animal);
  }
  json(response, 200, {
    kind: 'AnimalList',
    apiVersion: `${group}/v1`,
    metadata: { resourceVersion: String(revision) },
    items: [...stored.values()],
  });
}

// Go servers prefer HTTP/2. A client that offers it gets no response here.
const ALPNProtocols = ['h2', 'http/1.1'];
const zoo = createServer(
  { ...serving, requestCert: true, rejectUnauthorized: false, ALPNProtocols },
  (request, response) => {
    void answer(request, response);
  },
).listen(0, '127.0.0.1');
zoo.on('upgrade', (request: IncomingMessage, socket, head) => {
  if (request.url?.includes('watch=true') === true) {
    new WebSocketServer({ noServer: true }).handleUpgrade(request, socket, head, (client) => {
      client.send(JSON.stringify(request.headers));
    });
    return;
  }
  const key = request.headers['sec-websocket-key'] ?? '';
  const accept = createHash('sha1').update(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`).digest('base64');
  socket.write(
    `HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: ${accept}\r\n\r\nhello ${request.headers['x-remote-user'] as string}`,
  );
  socket.on('error', () => socket.destroy());
  socket.on('end', () => socket.end());
});
await once(zoo, 'listening');
t.teardown(() => {
  zoo.closeAllConnections();
  zoo.close();
});
const { port } = zoo.address() as AddressInfo;

await using store = await startStore();
await using api = await ApiFixture.start(store, {
  aggregator: { certificate: new DynamicTls(proxyClient), endpointRouting: true },
  requestHeader: {
    clientCa: new DynamicTls({ ca: proxyClient.cert }),
    allowedNames: [],
    usernameHeaders: ['X-Remote-User'],
    uidHeaders: ['X-Remote-Uid'],
    groupHeaders: ['X-Remote-Group'],
    extraHeadersPrefix: ['X-Remote-Extra-'],
  },
});

async function ok(code: number, ...request: Parameters<ApiFixture['request']>): Promise<Answer> {
  const answered = await api.request(...request);
  t.equal(answered.status, code, answered.status === code ? `${request[0]} ${request[1]}` : answered.text);
  return answered;
}

interface Condition {
  readonly type: string;
  readonly status: string;
  readonly reason: string;
  readonly message: string;
}

/** The condition `Available`, when it has this reason. */
async function available(name: string, reason: string): Promise<Condition> {
  return await eventually(async () => {
    const { body, text } = await api.request('GET', `${registration}/${name}`);
    const { conditions = [] } = (body.status ?? {}) as { conditions?: Condition[] };
    const found = conditions.find((each) => each.type === 'Available');
    if (found?.reason !== reason) throw new Error(text);
    return found;
  });
}

const apiService = (spec: object = {}): object => ({
  apiVersion: 'apiregistration.k8s.io/v1',
  kind: 'APIService',
  metadata: { name: `v1.${group}` },
  spec: {
    group,
    version: 'v1',
    groupPriorityMinimum: 2000,
    versionPriority: 10,
    service: { namespace: 'default', name: 'zoo' },
    caBundle: Buffer.from(authority.cert).toString('base64'),
    ...spec,
  },
});
const service = (ports: object[]): object => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: 'zoo', namespace: 'default' },
  spec: { ports },
});
const slice = (endpoints: object[]): object => ({
  apiVersion: 'discovery.k8s.io/v1',
  kind: 'EndpointSlice',
  metadata: { name: 'zoo-1', namespace: 'default', labels: { 'kubernetes.io/service-name': 'zoo' } },
  addressType: 'IPv4',
  endpoints,
  ports: [{ name: 'https', port, protocol: 'TCP' }],
});
const aggregated = {
  headers: { accept: 'application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json' },
};
const merge = { type: 'application/merge-patch+json' };

await t.test('built-in groups and CRDs get local APIServices', async (t) => {
  const local = await available('v1.apps', 'Local');
  t.match(local, { status: 'True', message: 'Local APIServices are always available' });
  await available('v2.autoscaling', 'Local');
  const core = await ok(200, 'GET', `${registration}/v1.`);
  t.match(core.body, {
    metadata: { labels: { 'kube-aggregator.kubernetes.io/automanaged': 'onstart' } },
    spec: { version: 'v1', groupPriorityMinimum: 18_000, versionPriority: 1 },
  });
  await ok(200, 'DELETE', `${registration}/v1.apps`);
  await available('v1.apps', 'Local');
  const names = { plural: 'pens', kind: 'Pen' };
  const versions = [{ name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } }];
  await ok(201, 'POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
    body: {
      metadata: { name: 'pens.example.org' },
      spec: { group: 'example.org', scope: 'Namespaced', names, versions },
    },
  });
  await available('v1.example.org', 'Local');
  const table = await ok(200, 'GET', registration, {
    headers: { accept: 'application/json;as=Table;v=v1;g=meta.k8s.io' },
  });
  t.match(
    (table.body['rows'] as { cells: unknown[] }[])
      .map(({ cells }) => cells.slice(0, 3))
      .find(([name]) => name === 'v1.example.org'),
    ['v1.example.org', 'Local', 'True'],
  );
  await ok(200, 'DELETE', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/pens.example.org');
  await eventually(async () => {
    if ((await api.request('GET', `${registration}/v1.example.org`)).status !== 404) throw new Error('still there');
  });
});

await t.test("APIService validation uses upstream's messages", async (t) => {
  const refused = async (body: object): Promise<string> => {
    const answered = await api.request('POST', registration, { body });
    t.equal(answered.status, 422, answered.text);
    return answered.body.message ?? '';
  };
  t.match(
    await refused({ ...apiService(), metadata: { name: 'zoo' } }),
    containing('must be `spec.version+"."+spec.group`: "v1.zoo.example.com"'),
  );
  t.match(
    await refused(apiService({ groupPriorityMinimum: 0 })),
    containing('spec.groupPriorityMinimum: Invalid value: 0: must be positive and less than 20000'),
  );
  t.match(
    await refused(apiService({ insecureSkipTLSVerify: true })),
    containing('spec.insecureSkipTLSVerify: Invalid value: true: may not be true if caBundle is present'),
  );
  t.match(await refused(apiService({ service: undefined })), /local APIServices may not have a caBundle/u);
});

await t.test('the Available condition gives the reason for an outage', async (t) => {
  await ok(201, 'POST', registration, { body: apiService() });
  t.match(await available(`v1.${group}`, 'ServiceNotFound'), {
    status: 'False',
    message: 'service/zoo in "default" is not present',
  });
  const down = await ok(503, 'GET', animals);
  t.equal(down.text, 'service unavailable\n');
  t.equal(down.headers.get('content-type'), 'text/plain; charset=utf-8');
  const stale = await ok(200, 'GET', '/apis', aggregated);
  t.match(
    (stale.body.items ?? []).find(({ metadata }) => metadata.name === group),
    { versions: [{ version: 'v1', freshness: 'Stale', resources: [] }] },
  );
  await ok(201, 'POST', '/api/v1/namespaces/default/services', { body: service([{ name: 'http', port: 80 }]) });
  t.match(await available(`v1.${group}`, 'ServicePortError'), {
    message: 'service/zoo in "default" is not listening on port 443',
  });
  await ok(200, 'PATCH', '/api/v1/namespaces/default/services/zoo', {
    body: { spec: { ports: [{ name: 'https', port: 443 }] } },
    ...merge,
  });
  t.match(await available(`v1.${group}`, 'EndpointsNotFound'), {
    message: 'cannot find endpointslices for service/zoo in "default"',
  });
  const slices = '/apis/discovery.k8s.io/v1/namespaces/default/endpointslices';
  const here = { addresses: ['127.0.0.1'] };
  await ok(201, 'POST', slices, { body: slice([{ ...here, conditions: { ready: false } }]) });
  t.match(await available(`v1.${group}`, 'MissingEndpoints'), {
    message: 'endpointslices for service/zoo in "default" have no addresses with port name "https"',
  });
  isHealthy = false;
  await ok(200, 'PATCH', `${slices}/zoo-1`, { body: { endpoints: [here] }, ...merge });
  t.match(await available(`v1.${group}`, 'FailedDiscoveryCheck'), {
    message: `failing or missing response from https://127.0.0.1:${port}/apis/${group}/v1: bad status from https://127.0.0.1:${port}/apis/${group}/v1: 500`,
  });
  const metrics = async (): Promise<string> => (await api.request('GET', '/metrics')).text;
  const unavailable = async (): Promise<string[]> =>
    (await metrics()).split('\n').filter((line) => line.startsWith('aggregator_') && line.includes(group));
  const gauge = `aggregator_unavailable_apiservice{name="v1.${group}"}`;
  t.same(await unavailable(), [`${gauge} 1`], 'it has never been available, so there is no outage to count');
  await ok(503, 'GET', animals);
  t.match(await metrics(), /^apiserver_request_terminations_total.*"animals".*component="aggregator",code="503"/mu);
  t.notMatch(await metrics(), /^apiserver_request_total.*code="503"/mu);
  isHealthy = true;
  t.match(await available(`v1.${group}`, 'Passed'), { status: 'True', message: 'all checks passed' });
  t.match(
    (await ok(200, 'GET', '/apis', aggregated)).body.items?.find(({ metadata }) => metadata.name === group),
    { versions: [{ freshness: 'Current' }] },
    'discovery is current once the condition is true, without waiting for OpenAPI',
  );
  openApiReady.resolve();
  await ok(200, 'PATCH', `${slices}/zoo-1`, { body: { endpoints: [] }, ...merge });
  await available(`v1.${group}`, 'MissingEndpoints');
  await ok(200, 'PATCH', `${slices}/zoo-1`, { body: { endpoints: [here] }, ...merge });
  await available(`v1.${group}`, 'Passed');
  t.same(await unavailable(), [
    `${gauge} 0`,
    `aggregator_unavailable_apiservice_total{name="v1.${group}",reason="MissingEndpoints"} 1`,
  ]);
});

await t.test(
  'an API server that alone cannot reach the extension reports it once, and the others serve it',
  slow,
  async (t) => {
    const refused = (): number => seen.filter(({ peer }) => peer === 'cut-off').length;
    const certificate = new DynamicTls(await selfSignedCertificate('cut-off'));
    await using _other = await ApiFixture.start(store, { aggregator: { certificate, endpointRouting: true } });
    const versions = new Set<string | undefined>();
    // Each check makes five requests, and a failed one is repeated with backoff.
    await eventually(async () => {
      versions.add((await api.request('GET', `${registration}/v1.${group}`)).body.metadata?.resourceVersion);
      return refused() >= 40;
    });
    await available(`v1.${group}`, 'Passed');
    t.ok(versions.size <= 3, `the APIService had ${versions.size} versions`);
    await ok(200, 'GET', animals);
  },
);

await t.test("requests are proxied with the caller's identity", async (t) => {
  seen.length = 0;
  const made = await ok(201, 'POST', `${animals}?dryRun=&x=y%20z`, {
    body: { apiVersion: `${group}/v1`, kind: 'Animal', metadata: { name: 'lion' }, spec: { eats: 'meat' } },
    headers: { 'x-remote-user': 'mallory', 'x-remote-group': 'system:masters', 'x-remote-extra-a': 'b' },
  });
  t.match(made.body, { metadata: { name: 'lion', namespace: 'default' } });
  t.equal(made.headers.get('x-zoo'), 'yes');
  const post = seen.find(({ url }) => url.startsWith(animals));
  t.equal(post?.url, `${animals}?dryRun=&x=y%20z`);
  t.equal(post?.peer, 'front-proxy', 'the proxy presents its client certificate');
  t.match(post?.headers, { 'x-remote-user': ['admin'], 'x-remote-group': ['system:masters', 'system:authenticated'] });
  for (const name of ['authorization', 'x-remote-extra-a']) t.notOk(post?.headers[name], name);
  const impersonated = {
    headers: {
      'impersonate-user': 'jane',
      'impersonate-group': 'system:masters',
      'impersonate-extra-scopes%2fA': 'all',
    },
  };
  await ok(200, 'GET', `${animals}/lion`, impersonated);
  // The server sends its own discovery requests meanwhile.
  const get = seen.find(({ url }) => url === `${animals}/lion`);
  t.match(get?.headers, { 'x-remote-user': ['jane'], 'x-remote-extra-scopes%2fa': ['all'] });
  t.notOk(get?.headers['impersonate-user']);
  t.equal((await ok(404, 'GET', `${animals}/bear`)).body.reason, 'NotFound');
  const moved = await api.request('GET', `${animals}/moved`);
  t.match(moved, { status: 502, text: /^the backend attempted to redirect this request, which is not permitted/u });
  t.equal(moved.headers.get('location'), null);
  const same = await api.request('GET', `${animals}/same`);
  t.match([same.status, same.headers.get('etag')], [304, '"1"']);
  const before = seen.length;
  const forbidden = await ok(403, 'GET', animals, { token: 'joe' });
  t.match(
    forbidden.body.message,
    'animals.zoo.example.com is forbidden: User "joe" cannot list resource "animals" in API group "zoo.example.com" in the namespace "default"',
  );
  const asJoe = seen.slice(before).filter(({ headers }) => headers['x-remote-user']?.includes('joe') === true);
  t.strictSame(asJoe, [], 'an unauthorized request is not proxied');
});

await t.test('watches and upgrades are proxied as streams', async (t) => {
  const watch = api.watch(`${animals}?watch=1`);
  const first = watch.next();
  await eventually(async () => {
    if (watchers.size === 0) throw new Error('the watch has not come');
    const { text } = await api.request('GET', '/metrics');
    // The request for metrics itself is one.
    if (!/^apiserver_current_inflight_requests\{request_kind="readOnly"\} 1$/mu.test(text))
      throw new Error('the watch has a seat');
  });
  await ok(201, 'POST', animals, { body: { apiVersion: `${group}/v1`, kind: 'Animal', metadata: { name: 'seal' } } });
  t.match((await first).value, { type: 'ADDED', object: { metadata: { name: 'seal' } } });
  await watch.return();
  await eventually(() => {
    if (watchers.size > 0) throw new Error('the watch goes on without its client');
  });
  const socket = connect(api.server.port, '127.0.0.1');
  socket.write(
    `GET ${animals}/lion/feed HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer admin\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n\r\n`,
  );
  let text = '';
  for await (const chunk of socket as AsyncIterable<Buffer>) {
    text += chunk.toString();
    if (text.endsWith('hello admin')) break;
  }
  t.match(text, /^HTTP\/1\.1 101 /u);
  socket.destroy();
});

await t.test("a browser's watch reaches the extension API server with its Origin, and without its token", async (t) => {
  const token = `base64url.bearer.authorization.k8s.io.${Buffer.from('admin').toString('base64url')}`;
  const socket = new WebSocket(`${api.url}${animals}?watch=true`, [token, 'any'], { origin: 'https://example.com' });
  t.match(JSON.parse(String((await once(socket, 'message'))[0])), {
    origin: 'https://example.com',
    'sec-websocket-protocol': 'any',
    'x-remote-user': 'admin',
  });
  socket.close();
  await once(socket, 'close');
});

await t.test('discovery and OpenAPI include the extension API', async (t) => {
  const list = await ok(200, 'GET', '/apis');
  const names = (list.body['groups'] as { name: string }[]).map(({ name }) => name);
  t.equal(names.at(-1), group);
  t.match((await ok(200, 'GET', `/apis/${group}`)).body, {
    kind: 'APIGroup',
    name: group,
    preferredVersion: { groupVersion: `${group}/v1` },
  });
  t.strictSame((await ok(200, 'GET', `/apis/${group}/v1`)).body, resourceList);
  const all = await eventually(async () => {
    const found = ((await api.request('GET', '/apis', aggregated)).body.items ?? []).find(
      ({ metadata }) => metadata.name === group,
    );
    if (!JSON.stringify(found).includes('Current')) throw new Error(JSON.stringify(found));
    return found;
  });
  t.match(all, {
    versions: [
      {
        version: 'v1',
        resources: [
          {
            resource: 'animals',
            scope: 'Namespaced',
            shortNames: ['ani'],
            responseKind: { kind: 'Animal' },
            subresources: [{ subresource: 'status' }],
          },
          {
            resource: 'cages',
            scope: 'Cluster',
            responseKind: { group: '', version: '', kind: '' },
            subresources: [{ subresource: 'example.com/size', responseKind: { kind: 'Size' }, verbs: ['get'] }],
          },
        ],
      },
    ],
  });
  await eventually(async () => (await api.request('GET', '/openapi/v3')).text.includes(group));
  const index = await ok(200, 'GET', '/openapi/v3');
  t.match((JSON.parse(index.text) as { paths: unknown }).paths, {
    [`apis/${group}/v1`]: { serverRelativeURL: `/openapi/v3/apis/${group}/v1?hash=ABC` },
    'apis/apps/v1': { serverRelativeURL: /^\/openapi\/v3\/apis\/apps\/v1\?hash=\w+$/u },
  });
  t.strictSame((await ok(200, 'GET', `/openapi/v3/apis/${group}/v1`)).body, openApiV3);
  const v2 = (await ok(200, 'GET', '/openapi/v2')).body as unknown as typeof openApiV2;
  t.ok(v2.paths[`/apis/${group}/v1/animals`]);
  t.notOk(
    (v2.paths as Record<string, unknown>)['/apis/apps/v1/x'],
    "paths outside the extension's group version are ignored",
  );
  t.ok(v2.definitions['com.example.zoo.v1.Animal']);
});

await t.test('kubectl works with an extension API', slow, async (t) => {
  const proxy = await startProxy(api.url);
  const home = await mkdtemp(join(tmpdir(), 'naru-kubectl-'));
  t.teardown(async () => {
    await proxy.stop();
    await rm(home, { recursive: true, force: true });
  });
  const run = async (...args: readonly string[]): Promise<string> => {
    const env = { ...process.env, HOME: home, KUBECONFIG: join(home, 'none') };
    return (await runProgram('kubectl', [`--server=${proxy.url}`, ...args], { env })).stdout;
  };
  t.match(await run('get', 'ani'), /NAME +AGE\nlion +/u);
  t.match(await run('get', 'animal', 'lion', '-o', 'jsonpath={.spec.eats}'), /^meat$/u);
  t.match(await run('api-resources', '--api-group', group), /animals +ani +zoo.example.com\/v1 +true +Animal/u);
  t.match(await run('api-versions'), /zoo.example.com\/v1/u);
  t.match(await run('explain', 'animal.spec'), /What it eats/u);
  t.match(await run('get', 'apiservices'), /v1.zoo.example.com +default\/zoo +True/u);
  t.match(await run('get', 'apiservices', 'v1.'), /v1\. +Local +True/u);
});

await t.test('a certificate that the caBundle did not sign is rejected', async (t) => {
  const path = `${registration}/v1.${group}`;
  await ok(200, 'PATCH', path, {
    body: { spec: { caBundle: Buffer.from(proxyClient.cert).toString('base64') } },
    ...merge,
  });
  await eventually(async () => {
    const answered = await api.request('GET', animals);
    if (answered.status !== 503 || !/^error trying to reach service: .*certificate/u.test(answered.text))
      throw new Error(answered.text);
  });
  const socket = connect(api.server.port, '127.0.0.1');
  socket.write(
    `GET ${animals}/lion/feed HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer admin\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n`,
  );
  t.match(String(await once(socket, 'data')), /^HTTP\/1\.1 50\d /u, 'an upgrade is rejected too');
  socket.destroy();
  await ok(200, 'PATCH', path, { body: { spec: { caBundle: null, insecureSkipTLSVerify: true } }, ...merge });
  await eventually(async () => {
    const answered = await api.request('GET', animals);
    if (answered.status !== 200) throw new Error(answered.text);
  });
  await ok(200, 'DELETE', path);
  await eventually(async () => {
    const answered = await api.request('GET', `/apis/${group}`);
    if (answered.status !== 404) throw new Error(answered.text);
  });
});

await t.test("the front proxy's CA and headers are published to extension API servers", async (t) => {
  const { body } = await ok(200, 'GET', '/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication');
  t.match(body.data, {
    'requestheader-client-ca-file': proxyClient.cert,
    'requestheader-username-headers': '["X-Remote-User"]',
    'requestheader-uid-headers': '["X-Remote-Uid"]',
    'requestheader-group-headers': '["X-Remote-Group"]',
    'requestheader-extra-headers-prefix': '["X-Remote-Extra-"]',
  });
});

await t.test('an APIService needs a complete Service reference, and TLS settings only if it has one', async (t) => {
  const service = { namespace: 'ns', name: 's' };
  const cases: readonly (readonly [fields: object, ...errors: string[]])[] = [
    [{}],
    [{ service, insecureSkipTLSVerify: true }],
    [{ service: { name: 's' } }, 'spec.service.namespace: Required value'],
    [{ service: { namespace: 'ns' } }, 'spec.service.name: Required value'],
    [
      { service: { ...service, port: 0 } },
      'spec.service.port: Invalid value: 0: port is not valid: must be between 1 and 65535, inclusive',
    ],
    [
      { service, caBundle: 'YWJj', insecureSkipTLSVerify: true },
      'spec.insecureSkipTLSVerify: Invalid value: true: may not be true if caBundle is present',
    ],
    [{ caBundle: 'YWJj' }, 'spec.caBundle: Invalid value: "3 bytes": local APIServices may not have a caBundle'],
  ];
  for (const [fields, ...errors] of cases) {
    const object = objectOf('APIService', {
      metadata: { name: 'v1.example.com' },
      spec: { group: 'example.com', version: 'v1', groupPriorityMinimum: 1, versionPriority: 1, ...fields },
    });
    t.same(apiServiceStrategy.validate?.(object).map(formatFieldError), errors, JSON.stringify(fields));
  }
});
