// Sends a signal, or deletes the data directory, at a random moment of each command that starts or stops processes. Each command gets two
// faults, and each fault hits two commands; --scale 3 runs all pairs. --seed selects other pairs and moments, and NARU_CASES is a regular
// expression for the cases' titles.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { eventually, ProcessCluster, SeededRandom } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { scaled, testSeed } from '@naru/testkit/scale';
import { sendSignal } from '@naru/node/processes';
import { processesOf, runStubbornPod } from '../e2e/life-cycle/leftovers.ts';

const commands = ['first up', 'up', 'up --detach', 'down', 'upgrade', 'restore'] as const;
const faults = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGKILL', 'deletion'] as const;
type Command = (typeof commands)[number];
type Fault = (typeof faults)[number];

const random = new SeededRandom(testSeed);
const selected = new RegExp(process.env['NARU_CASES'] ?? '', 'u');
const scratch = t.testdir();
const [backup, TMPDIR] = [join(scratch, 'backup.tar'), join(scratch, 'tmp')];
mkdirSync(TMPDIR);
const flags = ['--kv=1', '--apiservers=1', '--nodes=1', '--disable=ingress,metrics-server,cluster-dns'];

await using cluster = await ProcessCluster.create();
let isRunning = false;

async function start(): Promise<void> {
  await cluster.up(flags);
  await runStubbornPod(cluster);
  isRunning = true;
}

/** Brings the cluster into the state that the command needs. @returns its arguments, and the UID of an object that must survive */
async function prepare(command: Command): Promise<{ readonly args: string[]; readonly uid?: string }> {
  if (command === 'first up') {
    await cluster.naru('reset');
    return { args: ['up', `--port-base=${cluster.portBase}`, ...flags] };
  }
  if (!isRunning) await start();
  // A new pod has no restart backoff.
  await cluster.kubectl('delete', 'pod/stubborn');
  await runStubbornPod(cluster);
  const uid = await readUid();
  if (command === 'restore') {
    await rm(backup, { force: true });
    await cluster.naru('backup', '--full', backup);
  }
  if (command !== 'down' && command !== 'upgrade') await cluster.naru('down');
  if (command === 'restore') return { args: [command, backup], uid };
  // Without --existing, a start after the deletion would create a cluster on the default ports.
  return { args: [...command.split(' '), ...(/^up\b/u.test(command) ? ['--existing'] : [])], uid };
}

const readUid = async (): Promise<string> =>
  await cluster.kubectl('get', 'pod/stubborn', '-o=jsonpath={.metadata.uid}');

/** Runs a command in a process group of its own, as a terminal does, until it has ended after the fault. @returns its output */
async function interrupt([name = '', ...rest]: readonly string[], fault: Fault, afterMs: number): Promise<string> {
  const [program, ...args] = cluster.command(name, ...rest);
  const child = spawn(program, args, { detached: true, cwd: scratch, env: { ...process.env, TMPDIR } });
  await once(child, 'spawn');
  const group = -(child.pid ?? assert.fail());
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
  await delay(afterMs);
  if (fault === 'deletion') await eventually(async () => await rm(cluster.dataDir, { recursive: true, force: true }));
  else sendSignal(group, fault);
  const hasEnded = (): boolean => (child.exitCode ?? child.signalCode) !== null;
  // Without a terminal it ignores SIGHUP. A deletion before its first write is none.
  const mayGoOn = (): boolean =>
    (fault === 'SIGHUP' || (fault === 'deletion' && !rest.includes('--existing'))) && output.includes('Ctrl-C stops');
  await eventually(() => assert(hasEnded() || mayGoOn(), output), { deadlineMs: 180_000 });
  if (!hasEnded()) child.kill();
  await eventually(hasEnded);
  return output;
}

/** How long the command takes if nothing interrupts it. */
async function measure(command: Command): Promise<number> {
  const [name = '', ...rest] = (await prepare(command)).args;
  const startedMs = performance.now();
  await cluster.naru(name, ...new Set([...rest, ...(name === 'up' ? ['--detach'] : [])]));
  isRunning = false;
  return performance.now() - startedMs;
}

for (const [i, command] of commands.entries()) {
  let durationMs: number | undefined;
  for (const fault of faults.filter((_, k) => (i + k + testSeed) % faults.length < scaled(2))) {
    // Most files are written early.
    const share = random.next() ** 1.5;
    const title = `${fault} at ${Math.round(100 * share)}% of ${command}`;
    if (!selected.test(title)) continue;
    await t.test(title, async (t) => {
      durationMs ??= await measure(command);
      const { args, uid } = await prepare(command);
      isRunning = false;
      const output = await interrupt(args, fault, share * durationMs);
      t.comment(output);
      t.notMatch(output, /\n +at /u, 'no stack trace');
      if (command.endsWith('up') && fault !== 'SIGKILL')
        await eventually(() => assert.deepEqual(processesOf(cluster), []));
      // A detached supervisor that has not taken the lock yet is a start that is still to come.
      await eventually(
        async () => {
          await cluster.naruResult('down');
          assert.deepEqual(processesOf(cluster), []);
        },
        { deadlineMs: command === 'up --detach' ? 60_000 : 10_000 },
      );
      await eventually(() => assert.deepEqual(readdirSync(TMPDIR), []));
      await start().catch(async (error: Error) => {
        if (!error.message.includes('a restore was interrupted; run it again')) throw error;
        await cluster.naru('restore', backup);
        await start();
      });
      if (uid !== undefined && fault !== 'deletion') t.equal(await readUid(), uid, 'no data is lost');
    });
  }
}
