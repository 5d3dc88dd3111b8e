import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { pods } from '@naru/api';
import { apiAccessFromFlags, RestClient, withFailover } from '@naru/client';
import { silentLogger } from '@naru/component';
import { FakeApiServer, settle, VirtualClock } from '@naru/testkit';

/** Responds with its name, and keeps watches open. `no-quorum` fails only /readyz, and leaves other requests pending. */
class Replica {
  readonly name: string;
  readonly url: string;
  state: 'ready' | 'no-quorum' | 'silent' | 'stopped' = 'ready';
  probes = 0;
  requests = 0;

  constructor(name: string) {
    this.name = name;
    this.url = `http://${name}.localhost`;
  }
}

const newReplicas = () => [new Replica('a'), new Replica('b'), new Replica('c')] as const;

/** One in-process server plays all replicas, and tells them apart by the Host header. */
function serve(replicas: readonly Replica[]): FakeApiServer {
  const server = new FakeApiServer();
  server.reactor = ({ path, query, headers }, response) => {
    const replica = replicas.find(({ url }) => url === `http://${headers.host}`);
    if (replica === undefined || replica.state === 'stopped') return response.destroy().destroyed;
    const isProbe = path === '/readyz';
    replica[isProbe ? 'probes' : 'requests']++;
    if (replica.state === 'no-quorum' && isProbe) response.writeHead(500).end();
    if (replica.state !== 'ready') return true;
    if (query.has('watch')) response.flushHeaders();
    else response.end(replica.name);
    return true;
  };
  return server;
}

/** A client that prefers the first replica. */
async function clientOf(test: Test, replicas: readonly [Replica, ...Replica[]], listed: readonly Replica[]) {
  const file = join(test.testdir(), 'api-servers');
  const list = async (...servers: readonly Replica[]): Promise<void> =>
    await writeFile(file, servers.map(({ url }) => url).join('\n'));
  await list(...listed);
  const server = serve(replicas);
  const clock = new VirtualClock();
  const stop = new AbortController();
  const access = { ...server.access, server: replicas[0].url, timeoutClock: clock };
  const client = new RestClient(
    await withFailover(access, file, { clock, logger: silentLogger(), signal: stop.signal }),
  );
  test.teardown(async () => {
    stop.abort();
    await client[Symbol.asyncDispose]();
    await server[Symbol.asyncDispose]();
  });
  return { client, clock, list };
}

/** Collects the error messages of requests as they fail. */
function failuresOf(...requests: readonly Promise<unknown>[]): readonly string[] {
  const messages: string[] = [];
  for (const request of requests) request.catch((error: Error) => messages.push(error.message));
  return messages;
}

for (const state of ['silent', 'no-quorum'] as const)
  await t.test(`calls and watches leave a server that is ${state}, and return when it is ready`, async (t) => {
    const [a, b, c] = newReplicas();
    const { client, clock } = await clientOf(t, [a, b, c], [b, c, a]);
    t.equal(await client.raw('GET', '/name'), 'a');
    a.state = state;
    b.state = state;
    const failures = failuresOf(client.watch(pods).next(), client.raw('POST', '/name'));
    await clock.advance(4000);
    const moved = `the client has moved from ${a.url} to ${c.url}`;
    t.strictSame(failures, [moved, moved]);
    t.equal(c.requests, 0, 'nothing is resent');
    const ended = failuresOf(client.watch(pods).next());
    await settle();
    t.equal(c.requests, 1);
    a.state = 'ready';
    await clock.advance(10_000);
    t.equal(await client.raw('GET', '/name'), 'a');
    t.strictSame(ended, [`the client has moved from ${c.url} to ${a.url}`]);
  });

await t.test('a client starts at another server if the preferred one is down, and follows the list', async (t) => {
  const [a, b, c] = newReplicas();
  a.state = 'stopped';
  const { client, clock, list } = await clientOf(t, [a, b, c], [b]);
  t.equal(await client.raw('GET', '/name'), 'b');
  await list(c);
  await clock.advance(3000);
  t.equal(await client.raw('GET', '/name'), 'c');
});

await t.test('a client does not fail over while no server is ready', async (t) => {
  const [a, b] = newReplicas();
  const { client, clock } = await clientOf(t, [a, b], [b]);
  const failures = failuresOf(client.watch(pods).next());
  a.state = 'no-quorum';
  b.state = 'no-quorum';
  await clock.advance(3000);
  t.equal(b.probes, 3);
  t.same(failures, []);
});

await t.test('a single server is not probed, until the list names a second one', async (t) => {
  const [a, b] = newReplicas();
  const { client, clock, list } = await clientOf(t, [a, b], [a]);
  await clock.advance(60_000);
  t.equal(await client.raw('GET', '/name'), 'a');
  t.equal(a.probes, 0);
  await list(a, b);
  await clock.advance(3000);
  t.ok(a.probes > 0);
});

await t.test('--api-servers-file enables failover, with --master as the preferred server', async (t) => {
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  const environment = { clock: new VirtualClock(), logger: silentLogger(), signal: stop.signal };
  const server = createServer((_, response) => response.end('ok')).listen(0, '127.0.0.1');
  t.teardown(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const ready = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const down = 'http://127.0.0.1:0';
  const file = join(t.testdir({ 'api-servers': ready }), 'api-servers');
  const originFor = async (master: string): Promise<string | undefined> => {
    const access = await apiAccessFromFlags({ master, 'api-servers-file': file }, environment);
    using route = access.serverChoice?.route('call');
    return route?.origin;
  };
  t.equal(await originFor(down), ready);
  await writeFile(file, down);
  t.equal(await originFor(ready), ready);
});
