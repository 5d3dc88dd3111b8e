import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { ensureClusterPki } from '../src/pki/cluster-pki.ts';
import { runNaru } from './run-command.ts';

const RESPONSE_MS = 150;

await t.test('the wait for a slow cluster polls less often, and reuses its connection to the store', async (t) => {
  const cwd = t.testdir();
  const stop = new AbortController();
  const checks: { readonly socket: Socket; readonly atMs: number }[] = [];
  await using slow = createServer(({ url, socket }, response) => {
    if (url !== '/readyz' && checks.push({ socket, atMs: performance.now() }) === 2) stop.abort();
    setTimeout(() => response.writeHead(503).end(), RESPONSE_MS);
  }).listen(0, '127.0.0.1');
  slow.keepAliveTimeout = 60_000;
  await once(slow, 'listening');
  const server = `http://127.0.0.1:${(slow.address() as AddressInfo).port}`;
  const dir = join(cwd, 'pki');
  await ensureClusterPki({
    dir,
    kubeconfigDir: cwd,
    server,
    apiserverHosts: ['localhost'],
    storeMembers: [],
    nodes: [],
  });

  const argv = ['watch', `--server=${server}`, `--endpoints=${server}`, `--pki-dir=${dir}`];
  t.match(await runNaru(argv, { cwd, signal: stop.signal }), { status: 0 });
  const [first = NaN, second = NaN] = checks.map(({ atMs }) => atMs);
  t.ok(second - first > 5 * RESPONSE_MS, 'the pause grows with the duration of a check');
  t.equal(new Set(checks.map(({ socket }) => socket)).size, 1, 'both checks use one connection');
});

await t.test('naru watch refuses an address that is not a URL', async (t) => {
  const argv = ['watch', '--server=https://127.0.0.1:1', '--endpoints=127.0.0.1:1'];
  await t.rejects(runNaru(argv, { cwd: t.testdir() }), /take URLs.*got "127\.0\.0\.1:1"/u);
});
