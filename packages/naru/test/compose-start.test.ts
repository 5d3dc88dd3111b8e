import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { settle } from '@naru/testkit';
import { waitUntilReady } from '../src/places/compose/compose-start.ts';
import { ensureClusterPki } from '../src/pki/cluster-pki.ts';
import { HealthProbe } from '../src/health/health-probe.ts';

await t.test('the wait for a slow cluster polls less often, and reuses its connection to the store', async (t) => {
  const cwd = t.testdir();
  const responseTimesMs = [10, 150, 2000];
  const sockets = new Set<Socket>();
  let nowMs = 0;
  await using slow = createServer(({ socket }, response) => {
    sockets.add(socket);
    nowMs += responseTimesMs.shift() ?? 0;
    response.writeHead(503).end();
  }).listen(0, '127.0.0.1');
  slow.keepAliveTimeout = 60_000;
  await once(slow, 'listening');
  const server = `http://127.0.0.1:${(slow.address() as AddressInfo).port}`;
  const pki = join(cwd, 'pki');
  await ensureClusterPki({
    dir: pki,
    kubeconfigDir: cwd,
    server,
    apiserverHosts: ['localhost'],
    storeMembers: [],
    nodes: [],
  });

  const stop = new AbortController();
  const pausesMs: number[] = [];
  const sleep = async (ms: number): Promise<void> => {
    pausesMs.push(ms);
    if (responseTimesMs.length === 0) stop.abort();
    await settle();
  };
  await using probe = await HealthProbe.open({ server, storeEndpoints: [server], pki });
  await waitUntilReady(
    {
      processes: [{ name: 'kv-1', role: 'kv', package: 'kv-raft', args: [], healthUrl: `${server}/health` }],
      nodeCount: 0,
    },
    probe,
    { print: () => undefined, signal: stop.signal },
    { monotonic: () => nowMs, sleep },
  );
  t.same(pausesMs, [250, 750, 5000], 'the pause is five times the duration of a check, within bounds');
  t.equal(sockets.size, 1, 'all checks use one connection');
});
