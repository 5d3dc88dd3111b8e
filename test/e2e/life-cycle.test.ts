// `naru up`, `naru down` and Ctrl-C. The supervisor leaves no process behind, even if it loses its output or its data directory.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, readFile, rm } from 'node:fs/promises';
import t from '@naru/testkit/tap';
import { eventually, ProcessCluster } from '@naru/testkit';
import { ControlClient } from '../../packages/naru/src/supervisor/control-client.ts';
import { controlSocketPath } from '../../packages/naru/src/supervisor/control-socket.ts';
import { testPodShutdown } from './life-cycle/pod-shutdown.ts';

await using cluster = await ProcessCluster.start({ flags: ['--kv=1', '--apiservers=1', '--nodes=1'] });
const control = new ControlClient(cluster.dataDir);

/** A zombie has no command line. */
const hasEnded = async (pid: number): Promise<boolean> =>
  (await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')) === '';

await t.test('a command reports the reason when the API refuses its request', async (t) => {
  await t.rejects(cluster.naru('token', 'delete', 'abcdef'), /\nnaru: secrets "bootstrap-token-abcdef" not found\n$/u);
});

await t.test('pods terminate gracefully when the cluster stops', async (t) => await testPodShutdown(t, cluster));

await t.test('a command reports that the cluster is stopped', async (t) => {
  await t.rejects(cluster.naru('token', 'list'), /\nnaru: the cluster did not respond \(connect ECONNREFUSED .*\n$/u);
});

await t.test('`naru up --detach` shows the log of a supervisor that fails', async (t) => {
  // Only the supervisor opens the control socket.
  const socket = controlSocketPath(cluster.dataDir);
  await mkdir(socket);
  t.teardown(async () => await rm(socket, { recursive: true, force: true }));
  await t.rejects(cluster.up(), /\nnaru: the supervisor exited \(exit status 1\); see .*\n[^]*EISDIR/u);
});

await t.test('Ctrl-C in `naru up | tee log` stops every process, although the pipe closes first', async (t) => {
  const [program, ...args] = cluster.command('up', '--nodes=0');
  const up = spawn(program, args);
  const exited = once(up, 'exit');
  t.teardown(() => up.kill());
  await eventually(async () => (await control.status()).ready);
  const pids = (await control.status()).processes.flatMap(({ pid }) => pid ?? []);
  await once(up.stdout.destroy(), 'close');
  up.kill('SIGINT');
  t.strictSame(await exited, [0, null]);
  t.strictSame(await Promise.all(pids.map(hasEnded)), [true, true, true, true]);
});

await t.test(
  'the cluster stops when its data directory is deleted, and --existing does not create another',
  async (t) => {
    await cluster.up();
    const { supervisorPid, processes } = await control.status();
    const pids = [supervisorPid, ...processes.flatMap(({ pid }) => pid ?? [])];
    t.strictSame(new Set(await Promise.all(pids.map(hasEnded))), new Set([false]));
    await rm(cluster.dataDir, { recursive: true, maxRetries: 5 });
    for (const pid of pids) await eventually(async () => await hasEnded(pid));
    await t.rejects(cluster.up(['--existing']), /--existing: no cluster found in /u);
    t.notOk(existsSync(cluster.dataDir));
  },
);
