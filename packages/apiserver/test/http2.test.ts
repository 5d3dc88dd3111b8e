/** The API over HTTP/2. */
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import {
  connect,
  constants,
  type ClientHttp2Session,
  type ClientHttp2Stream,
  type OutgoingHttpHeaders,
} from 'node:http2';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { DynamicTls } from '@naru/component';
import { eventually, TestAuthority } from '@naru/testkit';
import t, { type Test } from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { ApiFixture, startStore } from './api-fixture.ts';
import { answerOf, closeOf, type Http2Answer } from './http2-client.ts';
import { reactionTo, violations } from './http2-violations.ts';

const MAPS = '/api/v1/namespaces/default/configmaps';
const authority = await TestAuthority.create('ca');
const ca = authority.cert;
const serving = async (name: string): ReturnType<TestAuthority['issue']> =>
  await authority.issue({ subject: [{ CN: [name] }], hosts: ['127.0.0.1'] });
const admin = await authority.issue({ subject: [{ O: ['system:masters'] }, { CN: ['ann'] }] });
const tls = { certificate: new DynamicTls(await serving('first')), clientCa: { ca } };
await using store = await startStore();
await using api = await ApiFixture.start(store, { tls });

async function open(test: Test, { server } = api, credentials: object = admin): Promise<ClientHttp2Session> {
  const session = connect(`https://127.0.0.1:${server.port}`, { ca, ...credentials });
  test.teardown(() => session.destroy());
  await once(
    session.on('error', () => {}),
    'remoteSettings',
  );
  return session;
}

function upload(session: ClientHttp2Session, path: string, headers: OutgoingHttpHeaders = {}): ClientHttp2Stream {
  const fields = { ':method': 'POST', ':path': path, 'content-type': 'application/json', ...headers };
  return session.request(fields, { endStream: false });
}

async function post(session: ClientHttp2Session, path: string, body: object, headers = {}): Promise<Http2Answer> {
  return await answerOf(upload(session, path, headers).end(JSON.stringify(body)));
}

async function get(session: ClientHttp2Session, path: string, headers = {}): Promise<Http2Answer> {
  return await answerOf(session.request({ ':path': path, ...headers }));
}

async function begin(session: ClientHttp2Session, path: string): Promise<ClientHttp2Stream> {
  const stream = session.request({ ':path': path });
  await once(
    stream.on('error', () => {}),
    'response',
  );
  return stream;
}

async function negotiated({ server }: ApiFixture, ALPNProtocols: string[]): Promise<unknown> {
  const socket = connectTls({ host: '127.0.0.1', port: server.port, ca, ALPNProtocols });
  await once(socket, 'secureConnect');
  socket.destroy();
  return socket.alpnProtocol;
}

const endpoint = { host: '127.0.0.1', port: api.server.port, ca, ALPNProtocols: ['h2'] };

await t.test('a violation of RFC 9113 gets the same reaction as from kube-apiserver', async (t) => {
  for (const each of violations('admin')) t.equal(await reactionTo(each, connectTls(endpoint)), each[1], each[0]);
});

await t.test('a TLS renegotiation closes the connection', async (t) => {
  const socket = connectTls({ ...endpoint, maxVersion: 'TLSv1.2' });
  t.teardown(() => socket.destroy());
  await once(socket, 'data');
  const outcome = await new Promise((resolve) => {
    socket.on('error', () => socket.destroy()).on('close', () => resolve('closed'));
    socket.renegotiate({}, () => resolve('renegotiated'));
  });
  t.equal(outcome, 'closed');
});

await t.test("ALPN prefers HTTP/2, with upstream's settings", async (t) => {
  t.equal(await negotiated(api, ['http/1.1', 'h2']), 'h2');
  t.equal(await negotiated(api, ['http/1.1']), 'http/1.1');
  t.match((await open(t)).remoteSettings, {
    maxConcurrentStreams: 100,
    initialWindowSize: 262_144,
    maxFrameSize: 262_144,
  });
  await using disabled = await ApiFixture.start(store, { tls, disableHttp2Serving: true });
  t.equal(await negotiated(disabled, ['h2', 'http/1.1']), 'http/1.1');
});

await t.test('client certificates and repeated impersonation headers identify the user', async (t) => {
  const session = await open(t);
  const path = '/apis/authentication.k8s.io/v1/selfsubjectreviews';
  t.match(JSON.parse((await post(session, path, {})).text), { status: { userInfo: { username: 'ann' } } });
  const groups = Array.from({ length: 300 }, (_, i) => `a, ${i}`);
  const answer = await post(session, path, {}, { 'impersonate-user': 'bob', 'impersonate-group': groups });
  t.match(JSON.parse(answer.text), {
    status: { userInfo: { username: 'bob', groups: [...groups, 'system:authenticated'] } },
  });
});

await t.test(
  'an unauthenticated client gets the responses to its concurrent requests, and loses the connection',
  async (t) => {
    for (const [headers, status] of [
      [{}, 200],
      [{ authorization: 'Bearer wrong' }, 401],
    ] as const) {
      const session = await open(t, api, {});
      const statuses = Array.from({ length: 3 }, async () => (await get(session, '/livez', headers)).status);
      t.same((await Promise.all([...statuses, closeOf(session)])).slice(0, 3), [status, status, status]);
    }
  },
);

await t.test('a body needs no length or type, and warnings are UTF-8', async (t) => {
  const body = { metadata: { name: 'bare' }, 나루: 1 };
  const answer = await post(await open(t), MAPS, body, { 'content-type': undefined });
  t.equal(answer.status, 201);
  t.equal(Buffer.from(String(answer.headers.warning), 'latin1').toString(), String.raw`299 - "unknown field \"나루\""`);
});

await t.test('an oversized or stalled upload fails alone, and its stream is closed', async (t) => {
  const session = await open(t);
  for (const [query, bytes, status] of [
    ['', 3 * 1024 * 1024 + 1, 413],
    ['?timeout=100ms', 1, 504],
  ] as const) {
    const stream = upload(session, MAPS + query);
    stream.write(Buffer.alloc(bytes, ' '));
    const [answer] = await Promise.all([answerOf(stream), once(stream, 'aborted')]);
    t.equal(answer.status, status);
  }
  t.equal((await get(session, '/livez', { ':method': 'HEAD' })).status, 200);
  t.equal((await post(session, '/livez', {}, { ':method': 'BREW' })).status, 400);
});

await t.test('a canceled watch is released', async (t) => {
  const session = await open(t);
  const count = async (): Promise<string | undefined> =>
    /^apiserver_longrunning_requests\{.*"secrets".* (\d+)$/mu.exec((await get(session, '/metrics')).text)?.[1];
  const watch = await begin(session, '/api/v1/secrets?watch=true');
  t.equal(await count(), '1');
  watch.close(constants.NGHTTP2_CANCEL);
  await eventually(async () => {
    if ((await count()) !== '0') throw new Error('the watch is still open');
  });
});

await t.test('unread watches and lists do not hold up the other streams of their connection', slow, async (t) => {
  const session = await open(t);
  session.setLocalWindowSize(2 ** 30);
  const data = { text: 'x'.repeat(1_000_000) };
  for (const name of ['a', 'b']) await post(session, MAPS, { metadata: { name }, data });
  for (let i = 0; i < 20; i++) await begin(session, `${MAPS}?watch=true`);
  const unread = await begin(session, MAPS);
  const list = await get(session, MAPS);
  t.ok(list.text.length > 2_000_000);
  t.match(JSON.parse(await text(unread)), { kind: 'ConfigMapList' });
  t.equal((await get(session, MAPS, { 'accept-encoding': 'gzip' })).headers['content-encoding'], 'gzip');
  t.ok((await get(session, MAPS, { accept: 'application/yaml' })).text.length > 2_000_000);
});

await t.test('the proxy translates to and from HTTP/1.1', async (t) => {
  let held: ServerResponse | undefined;
  const backend = createServer((request, response) => {
    if (request.url === '/held') (held = response).write('part');
    else if (request.url === '/empty') response.writeHead(204).end();
    else {
      response.setHeader('etag', ['"a"', '"a"']).setHeader('set-cookie', ['a=1', 'b=2']);
      void text(request).then((body) => response.end(JSON.stringify({ body, headers: request.headersDistinct })));
    }
  }).listen(0, '127.0.0.2');
  await once(backend, 'listening');
  t.teardown(() => backend.close().closeAllConnections());
  const session = await open(t);
  const pods = '/api/v1/namespaces/default/pods';
  const pod = { metadata: { name: 'web' }, spec: { containers: [{ name: 'c', image: 'i' }] } };
  await post(session, pods, pod);
  await post(session, `${pods}/web/status`, { ...pod, status: { podIP: '127.0.0.2' } }, { ':method': 'PUT' });
  // A consistent list waits for the cache that the proxy reads.
  await get(session, pods);
  const proxy = `${pods}/web:${(backend.address() as AddressInfo).port}/proxy`;

  const answer = await post(session, `${proxy}/`, { a: 1 }, { ':authority': 'api.test', cookie: ['a=1', 'b=2'] });
  t.match(answer.headers, { etag: '"a"', 'set-cookie': ['a=1', 'b=2'] });
  t.match(JSON.parse(answer.text), {
    body: '{"a":1}',
    headers: {
      cookie: ['a=1; b=2'],
      'x-forwarded-host': ['api.test'],
      'x-forwarded-proto': ['https'],
      'x-forwarded-for': ['127.0.0.1'],
    },
  });
  t.equal((await get(session, `${proxy}/empty`)).status, 204);
  t.equal((await get(session, `${proxy}/`, { ':method': 'HEAD' })).status, 200);

  const broken = await begin(session, `${proxy}/held`);
  held?.destroy();
  await closeOf(broken.resume());
  t.equal(broken.rstCode, constants.NGHTTP2_INTERNAL_ERROR, 'a truncated response is an error');
  (await begin(session, `${proxy}/held`)).close(constants.NGHTTP2_CANCEL);
  await t.resolves(closeOf(held as ServerResponse), 'a cancellation reaches the backend');
});

await t.test('new connections get a renewed serving certificate', async (t) => {
  const old = await open(t);
  tls.certificate.use(await serving('second'));
  t.equal(((await open(t)).socket as TLSSocket).getPeerCertificate().subject.CN, 'second');
  t.equal((await get(old, '/livez')).status, 200);
});

await t.test('shutdown sends GOAWAY, ends watches cleanly and finishes requests', async (t) => {
  const other = await ApiFixture.start(store, { tls, http2MaxStreamsPerConnection: 7 });
  const session = await open(t, other);
  t.equal(session.remoteSettings.maxConcurrentStreams, 7);
  const watch = await begin(session, '/api/v1/secrets?watch=true');
  const create = upload(session, MAPS, { expect: '100-continue' });
  await once(create, 'continue');
  const stopped = other[Symbol.asyncDispose]();
  await Promise.all([once(session, 'goaway'), closeOf(watch.resume())]);
  t.equal(watch.rstCode, constants.NGHTTP2_NO_ERROR);
  t.equal((await answerOf(create.end('{"metadata":{"name":"last"}}'))).status, 201);
  await stopped;
});
