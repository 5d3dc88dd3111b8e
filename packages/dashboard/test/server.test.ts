import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { eventually, FakeApiServer, settle, testEnvironment } from '@naru/testkit';
import { Client, WebSocket, type MessageEvent } from 'undici';
import { PAGES_MAX } from '../src/audience.ts';
import { startDashboard, type ControlPlane } from '../src/index.ts';
import { STREAM_PROTOCOL, TOKEN_PROTOCOL_PREFIX, type Update } from '../src/protocol.ts';

const manifest = join(import.meta.dirname, '..', '..', '..', 'examples', 'dashboard.yaml');

interface Request {
  readonly headers?: Record<string, string | undefined>;
  readonly body?: unknown;
}

async function startServer(t: Test, control?: ControlPlane['control']) {
  const cleanup = new AsyncDisposableStack();
  t.teardown(async () => await cleanup.disposeAsync());
  const api = cleanup.use(new FakeApiServer());
  const counts = { recordings: 0, grants: 0 };
  const controlPlane: ControlPlane = {
    members: ['kv-1'],
    record: () => {
      counts.recordings++;
      return { [Symbol.dispose]: () => counts.recordings-- };
    },
    processes: async () =>
      await Promise.resolve([{ name: 'kv-1', role: 'kv', state: 'running', commands: { kill: 'KILL kv-1' } }]),
    findings: async () => await Promise.resolve([]),
    memoryUse: async () => await Promise.resolve(undefined),
    ...(control === undefined ? {} : { control }),
  };
  const pageDir = t.testdir();
  await writeFile(join(pageDir, 'index.html'), '<!doctype html>');
  const grant = async (): Promise<void> => {
    await Promise.resolve(counts.grants++);
  };
  const options = {
    listen: { host: '127.0.0.1', port: 0 },
    pageDir,
    api: api.access,
    controlPlane,
    urlCommand: 'naru dashboard --data-dir /srv/naru',
    example: { manifest, file: 'example.yaml', ingressPort: 1, grant },
  };
  const { port, token } = cleanup.use(await startDashboard(options, testEnvironment()));
  const origin = `http://127.0.0.1:${port}`;
  const send = async (path: string, { headers, body }: Request = {}) => {
    const client = cleanup.adopt(new Client(origin), async (each) => await each.destroy());
    const content = body === undefined ? {} : { body: JSON.stringify(body) };
    const all = { authorization: `Bearer ${token}`, 'content-type': 'application/json', ...headers };
    const response = await client.request({
      path,
      method: body === undefined ? 'GET' : 'POST',
      headers: all,
      ...content,
    });
    response.body.on('error', () => undefined);
    return response;
  };
  const status = async (path: string, request?: Request): Promise<number> => (await send(path, request)).statusCode;
  const openPage = async () => {
    const socket = new WebSocket(`ws://127.0.0.1:${port}/api/stream`, [STREAM_PROTOCOL, TOKEN_PROTOCOL_PREFIX + token]);
    const [{ data }] = (await once(socket, 'message')) as [MessageEvent<string>];
    return { snapshot: JSON.parse(data) as Update, close: () => socket.close() };
  };
  /** The status of a refused WebSocket handshake. */
  const refusalOf = async (headers: Record<string, string>): Promise<number | undefined> => {
    const handshake = {
      connection: 'upgrade',
      upgrade: 'websocket',
      'sec-websocket-version': '13',
      'sec-websocket-key': 'a',
    };
    const asked = get(`${origin}/api/stream`, { headers: { ...handshake, ...headers }, agent: false });
    const [response] = (await once(asked, 'response')) as [IncomingMessage];
    return response.resume().statusCode;
  };
  return { api, counts, origin, token, send, status, openPage, refusalOf };
}

await t.test('every API route needs the token, a loopback host and its own origin', async (t) => {
  const controlled: string[] = [];
  const { api, counts, origin, token, send, status } = await startServer(t, async (action, name) => {
    await Promise.resolve(controlled.push(`${action} ${name}`));
  });
  const reads = ['access', 'stream', 'objects/a', 'pods/a/life', 'pods/a/log?container=a'].map((path) => ({ path }));
  const writes = ['example/deploy', 'example/rollOut', 'processes/kv-1/kill'].map((path) => ({ path, body: {} }));
  const refusals = [
    [401, { authorization: undefined }],
    [401, { authorization: `Bearer ${token}x` }],
    [401, { authorization: undefined, cookie: `token=${token}` }],
    [403, { origin: 'http://127.0.0.1:1' }],
    [403, { origin: 'null' }],
    [403, { host: 'rebound.example' }],
    [403, { host: 'localhost.example', origin: 'http://localhost.example' }],
  ] as const;
  for (const { path, ...request } of [...reads, ...writes])
    for (const [code, headers] of refusals)
      t.equal(await status(`/api/${path}`, { ...request, headers }), code, `${path} ${JSON.stringify(headers)}`);
  t.strictSame([api.requests, controlled, counts.recordings], [[], [], 0], 'none had any effect');
  t.equal(await status('/api/processes/kv-1/kill', { body: {}, headers: { origin } }), 200);
  t.strictSame(controlled, ['kill kv-1']);
  const { statusCode, headers } = await send('/', { headers: { authorization: undefined } });
  t.equal(statusCode, 200, 'the page itself holds no data');
  t.match(headers['content-security-policy'], /^default-src 'none'; script-src 'self';/u);
  t.notOk(Object.keys(headers).some((name) => /^(?:set-cookie|access-control)/u.test(name)));
});

await t.test('a WebSocket handshake needs the token and its own origin', async (t) => {
  const { counts, token, status, refusalOf } = await startServer(t);
  const offering = (offered: string) => ({
    'sec-websocket-protocol': `${STREAM_PROTOCOL}, ${TOKEN_PROTOCOL_PREFIX}${offered}`,
  });
  t.equal(await refusalOf({}), 401);
  t.equal(await refusalOf(offering(`${token}x`)), 401);
  t.equal(await refusalOf({ ...offering(token), origin: 'http://127.0.0.1:1' }), 403);
  t.equal(await status('/api/stream'), 400);
  t.equal(counts.recordings, 0);
});

await t.test('the response to an invalid token has the command that prints the URL', async (t) => {
  const { send } = await startServer(t);
  const { body } = await send('/api/objects/a', { headers: { authorization: 'Bearer old' } });
  t.match(await body.json(), { urlCommand: 'naru dashboard --data-dir /srv/naru' });
});

await t.test('the page cannot supply a manifest, an image, a path or a command', async (t) => {
  const { api, send, status } = await startServer(t);
  for (const [path, body] of [
    ['example/deploy', { manifest: {} }],
    ['example/rollOut', { image: 'other' }],
    ['example/scale', { replicas: 21 }],
    ['example/scale', { replicas: '2' }],
    ['example/deletePod', { pod: '../../../kube-system/pods/a' }],
    ['example/deletePod', { pod: '' }],
    ['example/deletePod', { pod: 'a', namespace: 'kube-system' }],
    ['processes/kv-1/exec', {}],
  ] as const)
    t.equal(await status(`/api/${path}`, { body }), 400, `${path} ${JSON.stringify(body)}`);
  t.equal(await status('/api/example/deploy', { body: { padding: 'x'.repeat(2000) } }), 413);
  t.equal(await status('/api/processes/other/kill', { body: {} }), 404);
  t.strictSame(api.requests, []);
  const { statusCode, body } = await send('/api/processes/kv-1/kill', { body: {} });
  t.match(
    [statusCode, await body.json()],
    [405, { message: /run: KILL kv-1$/u }],
    'without control, the command is shown',
  );
});

await t.test('a repeated request for a rollout sets the same image', async (t) => {
  const { api, status } = await startServer(t);
  api.reactor = (_request, response) => {
    response.writeHead(200, { 'content-type': 'application/json' }).end('{}');
    return true;
  };
  const image = 'naru.dev/hello:2';
  for (let i = 0; i < 2; i++) t.equal(await status('/api/example/rollOut', { body: { image } }), 200);
  const patch = { method: 'PATCH', body: { spec: { template: { spec: { containers: [{ image }] } } } } };
  t.match(api.requests, [patch, patch]);
});

await t.test('access to the example is granted when it is first refused', async (t) => {
  const { api, counts, status } = await startServer(t);
  api.reactor = (_request, response) => {
    response.writeHead(counts.grants === 0 ? 403 : 200, { 'content-type': 'application/json' }).end('{}');
    return true;
  };
  for (let i = 0; i < 2; i++) t.equal(await status('/api/example/deploy', { body: {} }), 200);
  t.equal(counts.grants, 1);
  t.strictSame([...new Set(api.requests.map(({ path }) => path.replace(/^.*namespaces\//u, '')))].toSorted(), [
    'naru-demo/deployments/hello',
    'naru-demo/ingresses/hello',
    'naru-demo/services/hello',
  ]);
});

await t.test('the first page starts one recording for all pages, whose number is limited', async (t) => {
  const { api, counts, token, status, openPage, refusalOf } = await startServer(t);
  t.strictSame([api.requests, counts.recordings], [[], 0]);
  const pages = await Promise.all(Array.from({ length: PAGES_MAX }, openPage));
  t.equal(await status('/api/access'), 429);
  t.equal(await refusalOf({ authorization: `Bearer ${token}` }), 429);
  await settle();
  t.equal(api.watchers, 12);
  t.equal(counts.recordings, 1);
  t.notOk(api.requests.some(({ method, path }) => method !== 'GET' || /secrets|configmaps/u.test(path)));
  t.match(pages[0]?.snapshot, { example: { file: 'example.yaml' } });
  for (const page of pages) page.close();
  await eventually(async () => (await status('/api/access')) === 200);
});
