import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { leases, pods } from '@naru/api';
import { silentLogger } from '@naru/component';
import { FakeApiServer, selfSignedCertificate } from '@naru/testkit';
import { LeaderElector, newLeaderElectionClient, RestClient } from '@naru/client';

/** A client of servers behind one address. The system takes every connection; nobody speaks on one until it is served. */
async function clientBehind(test: Test, taken: (socket: Socket, serve: () => void) => void): Promise<RestClient> {
  const tls = await selfSignedCertificate('test', ['127.0.0.1']);
  const https = createHttpsServer(tls, (_request, response) => void response.end('ok'));
  const front = createServer((socket) =>
    taken(
      socket.on('error', () => {}),
      () => https.emit('connection', socket),
    ),
  ).listen(0, '127.0.0.1');
  await once(front, 'listening');
  test.teardown(() => front.close());
  const { port } = front.address() as AddressInfo;
  return new RestClient({ server: `https://127.0.0.1:${port}`, tls: { ca: tls.cert }, timeoutMs: 9000 });
}

const CALLS = 32;
const callAtOnce = async (client: RestClient): Promise<ReadonlySet<unknown>> =>
  new Set(await Promise.all(Array.from({ length: CALLS }, async () => await client.raw('GET', '/'))));

await t.test('a server that is slow to shake hands is not buried under more connections', async (t) => {
  const awake = Promise.withResolvers<void>();
  let taken = 0;
  await using client = await clientBehind(t, (_socket, serve) => {
    taken++;
    void awake.promise.then(serve);
  });
  const answers = callAtOnce(client);
  await delay(2500);
  t.ok(taken <= 8, `${taken} connections wait at the server`);
  awake.resolve();
  t.strictSame(await answers, new Set(['ok']));
});

await t.test('connections that hang do not keep the next ones waiting', async (t) => {
  const hung: Socket[] = [];
  let taken = 0;
  await using client = await clientBehind(t, (socket, serve) => {
    // Three of four first attempts, and the first four altogether.
    if (++taken <= 4 || (taken <= CALLS && taken % 4 !== 1)) hung.push(socket.resume());
    else serve();
  });
  t.strictSame(await callAtOnce(client), new Set(['ok']));
  t.equal(hung.length, 25);
});

await t.test('a connection that nobody answers does not hold a call up: another is made beside it', async (t) => {
  const hung: Socket[] = [];
  await using client = await clientBehind(t, (socket, serve) => {
    if (hung.length > 0) serve();
    else hung.push(socket);
  });
  t.equal(await client.raw('GET', '/readyz'), 'ok');
  t.equal(hung.length, 1);
  hung[0]?.resume();
  if (hung[0]?.closed === false) await once(hung[0], 'close');
  t.pass('and the one that hung is closed');
});

await t.test('a leader keeps its Lease when the server of its connection hangs', async (t) => {
  await using server = new FakeApiServer();
  const config = { server: await server.start() };
  const times = { leaseDurationMs: 4000, renewDeadlineMs: 3000, retryPeriodMs: 100 };
  await using client = newLeaderElectionClient(config, times);
  const elector = new LeaderElector({
    ...times,
    client,
    namespace: 'kube-system',
    name: 'test',
    identity: 'a',
    logger: silentLogger(),
  });
  let hangs = 0;
  let renewals = 0;
  const renewed = Promise.withResolvers<void>();
  server.reactor = ({ method }) => {
    if (method !== 'PUT') return false;
    // Answered never: as by a process that is stopped.
    if (hangs === 0) return ++hangs === 1;
    if (++renewals === 2) renewed.resolve();
    return false;
  };
  const stop = new AbortController();
  const running = elector.run(async (signal) => {
    await Promise.race([renewed.promise, once(signal, 'abort')]);
    t.notOk(signal.aborted, 'the Lease is renewed in time, over another connection');
    stop.abort(new Error('enough'));
  }, stop.signal);
  t.equal(await running, 'stopped');
  t.equal(hangs, 1);
  t.match((await client.get(leases, 'test', { namespace: 'kube-system' })).spec, { holderIdentity: '' });
});

await t.test('a watch without bookmarks for too long ends, to be asked for again', async (t) => {
  await using server = new FakeApiServer();
  await using client = new RestClient({ server: await server.start(), bookmarkTimeoutMs: 200 });
  const options = { resourceVersion: '1', allowWatchBookmarks: true, timeoutSeconds: 300 };
  for await (const _ of client.watch(pods, options)) t.fail();
  t.equal(server.requests.length, 1);
});

await t.test('after a call that hung the next one takes none of the old connections', async (t) => {
  const seen: Socket[] = [];
  const server = createHttpServer((request, response) => {
    if (!seen.includes(request.socket)) seen.push(request.socket);
    if (request.url !== '/hang') setTimeout(() => response.end('ok'), 50);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => {
    server.close();
    server.closeAllConnections();
  });
  const { port } = server.address() as AddressInfo;
  await using client = new RestClient({ server: `http://127.0.0.1:${port}`, timeoutMs: 400 });
  await Promise.all([1, 2, 3].map(async () => await client.raw('GET', '/')));
  await t.rejects(client.raw('GET', '/hang'));
  const before = seen.length;
  t.equal(await client.raw('GET', '/'), 'ok');
  t.equal(seen.length, before + 1);
});
