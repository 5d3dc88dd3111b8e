// `naru up`, `naru down` and Ctrl-C. The supervisor leaves no process behind, even if it loses its output or its data directory.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, readFile, rm } from 'node:fs/promises';
import { shellWord } from '@naru/component';
import t from '@naru/testkit/tap';
import { eventually, ProcessCluster } from '@naru/testkit';
import { ControlClient } from '../../packages/naru/src/supervisor/control/control-client.ts';
import { controlSocketPath } from '../../packages/naru/src/supervisor/control/control-socket.ts';
import { processesOf, runStubbornPod } from './life-cycle/leftovers.ts';
import { testPodShutdown } from './life-cycle/pod-shutdown.ts';

const flags = ['--kv=1', '--apiservers=1', '--nodes=1'];
await using cluster = await ProcessCluster.start({ flags });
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

const allEnded = async (): Promise<unknown> => await eventually(() => assert.deepEqual(processesOf(cluster), []));
const deleteDataDir = async (): Promise<unknown> =>
  await eventually(async () => await rm(cluster.dataDir, { recursive: true, force: true }));

await t.test('closing the terminal stops the cluster', async (t) => {
  const terminal = spawn('script', ['-qec', `exec ${cluster.command('up').map(shellWord).join(' ')}`, '/dev/null']);
  t.teardown(() => terminal.kill('SIGKILL'));
  await eventually(async () => (await control.status()).ready);
  terminal.kill('SIGKILL');
  await t.resolves(allEnded());
});

await t.test('a Ctrl-C before the first process has started is not lost', async (t) => {
  await deleteDataDir();
  const [program, ...args] = cluster.command('up', `--port-base=${cluster.portBase}`, ...flags);
  const up = spawn(program, args);
  t.teardown(() => up.kill());
  await once(up.stdout, 'data');
  up.kill('SIGINT');
  await t.resolves(allEnded());
});

await t.test('`naru down` ends a cluster that has lost both its supervisor and its data directory', async (t) => {
  await cluster.up(flags);
  await runStubbornPod(cluster);
  process.kill((await control.status()).supervisorPid, 'SIGKILL');
  await deleteDataDir();
  t.equal(await cluster.naru('down'), 'stopped\n');
  await allEnded();
});

await t.test('the pods end with the data directory, and a new cluster can start there at once', async (t) => {
  await cluster.up(flags);
  await runStubbornPod(cluster);
  const before = processesOf(cluster);
  await deleteDataDir();
  await cluster.up([...flags, '--nodes=0']);
  t.strictSame(
    processesOf(cluster).filter((each) => before.includes(each)),
    [],
  );
});

await t.test(
  'the cluster stops when its data directory is deleted, and --existing does not create another',
  async (t) => {
    await deleteDataDir();
    await allEnded();
    await t.rejects(cluster.up(['--existing']), /--existing: no cluster found in /u);
    t.notOk(existsSync(cluster.dataDir));
  },
);
