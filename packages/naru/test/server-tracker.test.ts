/** How a joining or joined node learns the API servers, and waits for them. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import t, { containing, type Test } from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { silentLogger } from '@naru/component';
import { eventually } from '@naru/testkit';
import { describeCluster } from '../src/machine/describe-machine.ts';
import { nodeClient } from '../src/membership/joining/node-probe.ts';
import { awaitServer } from '../src/membership/joining/server-outage.ts';
import { knownServers, saveServers, ServerTracker } from '../src/membership/joining/server-tracker.ts';
import { encodeMachines } from '../src/spec/machines.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { flagValue } from '../src/spec/process-spec.ts';

const listOf = (...servers: readonly string[]): Readonly<Record<string, string>> =>
  encodeMachines(servers.map((server, i) => ({ name: `m${i}`, address: `192.0.2.${i + 1}`, server, members: [] })));

/** Answers every request with `answer`. */
async function startServer(test: Test, answer: { status: number; data?: object }): Promise<string> {
  const server = createServer((_request, response) => {
    response.writeHead(answer.status, { 'content-type': 'application/json' }).end(JSON.stringify(answer));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  test.teardown(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function writeKubeconfig(dataDir: string, server: string): Promise<void> {
  const config = {
    clusters: [{ name: 'c', cluster: { server } }],
    users: [{ name: 'u', user: { token: 'token' } }],
    contexts: [{ name: 'c', context: { cluster: 'c', user: 'u' } }],
    'current-context': 'c',
  };
  await writeFile(join(dataDir, 'kubelet.kubeconfig'), JSON.stringify(config));
}

await t.test('a node learns the servers from a remembered one when the one that it joined is gone', async (t) => {
  const dataDir = t.testdir();
  const joined = await startServer(t, { status: 503 });
  const added = await startServer(t, { status: 200 });
  const remembered = await startServer(t, { status: 200, data: listOf(added) });
  await writeKubeconfig(dataDir, joined);
  await saveServers(dataDir, listOf(joined, remembered));
  await using client = nodeClient(dataDir);
  await using tracker = new ServerTracker({ client, save: { dataDir, logger: silentLogger() } });
  await eventually(async () => (await knownServers(dataDir)).join() === added);
  t.equal(await tracker.takeOutage(), undefined);
});

await t.test('an empty or invalid list does not replace the known servers', async (t) => {
  const dataDir = t.testdir();
  await saveServers(dataDir, listOf('https://192.0.2.1:6443'));
  await saveServers(dataDir, {});
  await t.rejects(saveServers(dataDir, { '192.0.2.2': '{' }), /invalid entry/u);
  t.same(await knownServers(dataDir), ['https://192.0.2.1:6443']);
});

await t.test('only a node with credentials and without an answer has an outage', async (t) => {
  const dataDir = t.testdir();
  const answer = { status: 503 };
  await using client = nodeClient(dataDir);
  await using tracker = new ServerTracker({ client, pollIntervalMs: 10 });
  t.equal(await tracker.takeOutage(), undefined);
  await writeKubeconfig(dataDir, await startServer(t, answer));
  await eventually(async () => (await tracker.takeOutage())?.includes('503') === true);
  answer.status = 403;
  await eventually(async () => (await tracker.takeOutage()) === undefined);
});

await t.test('a first join waits for the server until the timeout, and reports why', slow, async (t) => {
  const answer = { status: 503 };
  const server = await startServer(t, answer);
  const lines: string[] = [];
  const context = { print: (line: string) => void lines.push(line), signal: new AbortController().signal };
  await t.rejects(awaitServer(server, 0.001, context), /did not answer within .* status code 503/u);
  await t.rejects(awaitServer(server, 0, { ...context, signal: AbortSignal.abort() }), /interrupted/u);
  const waited = awaitServer(server, 0, context);
  await eventually(() => lines.length > 0);
  answer.status = 404;
  await waited;
  t.match(lines[0], containing(`waiting for ${server}: the server responded with the status code 503`));
});

await t.test('only the components of a cluster with --listen follow lists of servers', async (t) => {
  const listsOf = (listen?: string): readonly string[] =>
    describeCluster({ ...defaultOptions, dataDir: '/d', runtime: 'containerd', listen })
      .processes.filter(({ role }) => role !== 'kv' && role !== 'containerd')
      .map(({ args }) => flagValue(args, 'api-servers-file') ?? flagValue(args, 'etcd-servers-file') ?? 'none');
  t.same([...new Set(listsOf())], ['none']);
  t.same([...new Set(listsOf('192.0.2.1'))], ['/d/store-servers', '/d/api-servers']);
});
