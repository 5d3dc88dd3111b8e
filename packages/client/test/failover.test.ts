import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { pods } from '@naru/api';
import { apiAccessFromFlags, RestClient } from '@naru/client';
import { silentLogger } from '@naru/component';
import { eventually, VirtualClock } from '@naru/testkit';

/** Answers each request with its name, and keeps watches open. `no-quorum` fails only /readyz, and leaves other requests pending. */
async function startServer(test: Test, name: string) {
  const http = createServer((request, response) => {
    if (request.url === '/readyz') server.probes++;
    else server.requests++;
    if (server.state === 'silent') return;
    if (request.url === '/readyz') response.writeHead(server.state === 'ready' ? 200 : 500).end();
    else if (server.state === 'no-quorum') return;
    else if (request.url?.includes('watch=true') === true) response.flushHeaders();
    else response.end(name);
  }).listen(0, '127.0.0.1');
  await once(http, 'listening');
  const server = {
    url: `http://127.0.0.1:${(http.address() as AddressInfo).port}`,
    state: 'ready' as 'ready' | 'no-quorum' | 'silent',
    probes: 0,
    requests: 0,
    stop: () => http.close().closeAllConnections(),
  };
  test.teardown(server.stop);
  return server;
}

/** A client whose probes run only while `until` advances its clock. */
async function clientOf(test: Test, master: string, listed: readonly string[]) {
  const file = join(test.testdir(), 'api-servers');
  const list = async (urls: readonly string[]): Promise<void> => await writeFile(file, urls.join('\n'));
  if (listed.length > 0) await list(listed);
  const clock = new VirtualClock();
  const stop = new AbortController();
  const environment = { clock, logger: silentLogger(), signal: stop.signal };
  const client = new RestClient(await apiAccessFromFlags({ master, 'api-servers-file': file }, environment));
  test.teardown(async () => {
    stop.abort();
    await client[Symbol.asyncDispose]();
  });
  const until = async (isDone: () => boolean | Promise<boolean>): Promise<void> => {
    await eventually(async () => {
      await clock.advance(500);
      return await isDone();
    });
  };
  const untilServedBy = async (name: string): Promise<void> =>
    await until(async () => (await client.raw('GET', '/name')) === name);
  return { client, clock, list, until, untilServedBy };
}

/** Collects the error messages of requests as they fail. */
function failuresOf(...requests: readonly Promise<unknown>[]): readonly string[] {
  const messages: string[] = [];
  for (const request of requests) request.catch((error: Error) => messages.push(error.message));
  return messages;
}

for (const state of ['silent', 'no-quorum'] as const)
  await t.test(`calls and watches leave a server that is ${state}, and return when it is ready`, async (t) => {
    const [a, b, c] = [await startServer(t, 'a'), await startServer(t, 'b'), await startServer(t, 'c')];
    const { client, until, untilServedBy } = await clientOf(t, a.url, [b.url, c.url, a.url]);
    t.equal(await client.raw('GET', '/name'), 'a');
    a.state = state;
    b.state = state;
    const failures = failuresOf(client.watch(pods).next(), client.raw('POST', '/name'));
    await until(() => failures.length === 2);
    for (const message of failures) t.equal(message, `the client has moved from ${a.url} to ${c.url}`);
    t.equal(c.requests, 0, 'nothing is resent');
    const ended = failuresOf(client.watch(pods).next());
    await eventually(() => c.requests === 1);
    a.state = 'ready';
    await untilServedBy('a');
    await eventually(() => ended.length === 1);
  });

await t.test('a client starts at another server if its own is gone, and follows the list', async (t) => {
  const [a, b, c] = [await startServer(t, 'a'), await startServer(t, 'b'), await startServer(t, 'c')];
  a.stop();
  const { client, list, untilServedBy } = await clientOf(t, a.url, [b.url]);
  t.equal(await client.raw('GET', '/name'), 'b');
  await list([c.url]);
  await untilServedBy('c');
});

await t.test('a client stays while no server is ready', async (t) => {
  const [a, b] = [await startServer(t, 'a'), await startServer(t, 'b')];
  const { client, until } = await clientOf(t, a.url, [b.url]);
  const failures = failuresOf(client.watch(pods).next());
  a.state = 'no-quorum';
  b.state = 'no-quorum';
  await until(() => b.probes >= 3);
  t.same(failures, []);
});

await t.test('a single server is not probed, until the list names a second one', async (t) => {
  const [a, b] = [await startServer(t, 'a'), await startServer(t, 'b')];
  const { client, clock, list, until } = await clientOf(t, a.url, [a.url]);
  await clock.advance(60_000);
  t.equal(await client.raw('GET', '/name'), 'a');
  t.equal(a.probes, 0);
  await list([a.url, b.url]);
  await until(() => a.probes > 0);
});
