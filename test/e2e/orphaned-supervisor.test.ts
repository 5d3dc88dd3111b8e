// A supervisor that loses its data directory or the reader of its output leaves no process behind, and commands explain a missing one.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { eventually, ProcessCluster } from '@naru/testkit';
import { ControlClient } from '../../packages/naru/src/supervisor/control-client.ts';
import { controlSocketPath } from '../../packages/naru/src/supervisor/control-socket.ts';

const root = join(import.meta.dirname, '..', '..');
const PORT_BASE = 19_800;
const flags = ['--kv=1', '--apiservers=1', '--nodes=0', '--runtime=hollow'];

/** A zombie has no command line. */
const hasEnded = async (pid: number): Promise<boolean> =>
  (await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')) === '';

await t.test(
  'with its data directory deleted the cluster stops, and a start that expects it makes no other',
  async (t) => {
    await using cluster = await ProcessCluster.start({ root, portBase: PORT_BASE, flags });
    const { supervisorPid, processes } = await new ControlClient(cluster.dataDir).status();
    const pids = [supervisorPid, ...processes.flatMap(({ pid }) => pid ?? [])];
    t.strictSame(new Set(await Promise.all(pids.map(hasEnded))), new Set([false]));
    await rm(cluster.dataDir, { recursive: true, maxRetries: 5 });
    for (const pid of pids) await eventually(async () => await hasEnded(pid), { deadlineMs: 60_000 });
    await t.rejects(cluster.up(['--existing']), /--existing: no cluster found in /u);
    t.notOk(existsSync(cluster.dataDir));
  },
);

await t.test('Ctrl-C in `naru up | tee log` stops every process, although the reader ends first', async (t) => {
  const dataDir = t.testdir();
  const main = join(root, 'packages', 'naru', 'src', 'main.ts');
  const up = spawn(process.execPath, [main, 'up', `--data-dir=${dataDir}`, `--port-base=${PORT_BASE}`, ...flags]);
  const exited = once(up, 'exit');
  t.teardown(() => up.kill());
  const client = new ControlClient(dataDir);
  await eventually(async () => (await client.status()).ready);
  const pids = (await client.status()).processes.flatMap(({ pid }) => pid ?? []);
  await once(up.stdout.destroy(), 'close');
  up.kill('SIGINT');
  t.strictSame(await exited, [0, null]);
  t.strictSame(await Promise.all(pids.map(hasEnded)), [true, true, true, true]);
});

await t.test(
  'a refused request, a stopped cluster and a failed supervisor are reported with their causes',
  async (t) => {
    await using cluster = await ProcessCluster.start({ root, portBase: PORT_BASE, flags });
    await t.rejects(
      cluster.naru('token', 'delete', 'abcdef'),
      /\nnaru: secrets "bootstrap-token-abcdef" not found\n$/u,
    );
    await cluster.naru('down');
    await t.rejects(cluster.naru('token', 'list'), /\nnaru: the cluster did not respond \(connect ECONNREFUSED .*\n$/u);
    // Only the supervisor opens the control socket.
    const socket = controlSocketPath(cluster.dataDir);
    await mkdir(socket);
    t.teardown(async () => await rm(socket, { recursive: true, force: true }));
    await t.rejects(cluster.up(), /\nnaru: the supervisor exited \(exit status 1\); see .*\n[^]*EISDIR/u);
  },
);
