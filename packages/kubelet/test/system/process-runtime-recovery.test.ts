// How the process runtime recovers its containers after the kubelet was killed, or the machine rebooted.
import { spawn } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually, FastForwardClock, settle } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { readProcessStat } from '@naru/node/processes';
import type { ProcessRuntime } from '../../src/runtime/process/process-runtime.ts';
import { containerConfig, exited, logLines, PATH, processesWith, runtimeFixture } from '../support/runtime-fixture.ts';

const { dir, openRuntime, sandboxConfig, startContainer } = runtimeFixture(t);

await t.test('a restarted kubelet adopts running containers, and reads the exit status of the others', async (t) => {
  const child = spawn(process.execPath, [join(import.meta.dirname, '..', 'fixtures', 'start-containers.ts'), dir], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const ids = await new Promise<string[]>((resolve) => {
    child.stdout.once('data', (chunk: Buffer) => resolve(chunk.toString().trim().split(' ')));
  });
  child.kill('SIGKILL');
  const [runs = '', ends = ''] = ids;
  const containers = join(dir, 'adopted', 'containers');
  await eventually(() => existsSync(join(containers, ends, 'exit')));
  const pidFile = readFileSync(join(containers, runs, 'pid'), 'latin1');
  const lastLine = (): number =>
    Number(/(\d+)\n$/u.exec(readFileSync(join(containers, runs, 'stdout.0'), 'latin1'))?.[1]);
  const atKill = lastLine();
  await eventually(() => lastLine() > atKill + 5);

  const { runtime } = await openRuntime('adopted');
  t.match(await runtime.containerStatus(ends), { state: 'CONTAINER_EXITED', exitCode: 5, reason: 'Error' });
  const status = await runtime.containerStatus(runs);
  t.equal(status.state, 'CONTAINER_RUNNING');
  t.equal(readFileSync(join(containers, runs, 'pid'), 'latin1'), pidFile);
  const logged = (): string[] => logLines(status.logPath).map((line) => line.split(' ').at(-1) ?? '');
  const enough = await eventually(() => {
    const lines = logged();
    if (lines.length <= atKill + 10) throw new Error(`${lines.length} lines`);
    return lines;
  });
  t.same(
    enough,
    enough.map((_, i) => String(i + 1)),
    'every line is in the log exactly once',
  );
  t.same(
    (await runtime.listPodSandbox()).map(({ ip }) => ip),
    ['127.99.1.1'],
  );
  for (const { id } of await runtime.listPodSandbox()) await runtime.removePodSandbox(id);
  await eventually(() => processesWith(join(dir, 'adopted')).length === 0);
  await runtime[Symbol.asyncDispose]();
});

await t.test('a reused pid is not mistaken for the container', async (t) => {
  const { runtime } = await openRuntime('reuse');
  const { id } = await startContainer(runtime, containerConfig('exec sleep 304'), 'reuse');
  await runtime[Symbol.asyncDispose]();
  const pidPath = join(dir, 'reuse', 'containers', id, 'pid');
  const line = readFileSync(pidPath, 'latin1');
  const self = readFileSync(`/proc/${process.pid}/stat`, 'latin1');
  const ticks = String(readProcessStat(process.pid)?.startTicks);
  writeFileSync(pidPath, self.replace(` ${ticks} `, ' 1 '));
  const reopened = await openRuntime('reuse');
  const status = await exited(reopened.runtime, id);
  t.equal(status.exitCode, 137);
  t.equal(status.reason, 'ContainerStatusUnknown');
  t.throws(() => process.kill(Number.parseInt(line, 10), 0), { code: 'ESRCH' }, 'its remaining process is killed');
  await reopened.runtime[Symbol.asyncDispose]();
});

/** A PATH on which the shim stops before it starts the program, until `resume` is called. `pid` is 0 before it has stopped. */
function pausingPath(name: string) {
  const bin = join(dir, `${name}-bin`);
  mkdirSync(bin);
  const script = `#!/bin/sh
echo $$ >'${bin}/pid'
while [ -e '${bin}/paused' ]; do sleep 0.02; done
PATH='${PATH}'; exec setsid "$@"
`;
  writeFileSync(join(bin, 'paused'), '');
  writeFileSync(join(bin, 'setsid'), script, { mode: 0o755 });
  return {
    path: `${bin}:${PATH}`,
    pid: () => (existsSync(join(bin, 'pid')) ? Number(readFileSync(join(bin, 'pid'), 'latin1')) : 0),
    resume: () => rmSync(join(bin, 'paused')),
  };
}

await t.test('if the kubelet is killed during a start, the container runs once or stays exited', async (t) => {
  const { runtime } = await openRuntime('steps');
  const sandbox = sandboxConfig('steps');
  const sandboxId = await runtime.runPodSandbox(sandbox);
  const create = async (of: ProcessRuntime): Promise<string> =>
    await of.createContainer(sandboxId, containerConfig('exec sleep 305'), sandbox);
  const made = await create(runtime);
  const announced = await create(runtime);
  const record = join(dir, 'steps', 'containers', announced, 'container.json');
  const { bootId } = JSON.parse(readFileSync(join(dir, 'steps', 'sandboxes', `${sandboxId}.json`), 'utf8')) as {
    bootId?: string;
  };
  const written = JSON.parse(readFileSync(record, 'utf8')) as object;
  writeFileSync(record, JSON.stringify({ ...written, bootId: bootId ?? bootIdOfMachine() }));
  await runtime[Symbol.asyncDispose]();

  const { path, pid, resume } = pausingPath('steps');
  const slow = await openRuntime('steps', undefined, { path });
  const beginning = await create(slow.runtime);
  const begun = slow.runtime.startContainer(beginning);
  await eventually(() => pid() > 0);
  await slow.runtime[Symbol.asyncDispose]();

  const opening = openRuntime('steps');
  await settle();
  resume();
  const after = await opening;
  t.equal((await after.runtime.containerStatus(made)).state, 'CONTAINER_CREATED');
  const lost = await after.runtime.containerStatus(announced);
  t.match(lost, { state: 'CONTAINER_EXITED', exitCode: 137, reason: 'ContainerStatusUnknown' });
  t.equal((await after.runtime.containerStatus(beginning)).state, 'CONTAINER_RUNNING', 'it was slow, not lost');
  await begun;
  await after.runtime[Symbol.asyncDispose]();
  const last = await openRuntime('steps');
  t.equal((await last.runtime.containerStatus(announced)).finishedAt, lost.finishedAt, 'finishedAt is stable');
  await last.runtime.removePodSandbox(sandboxId);
  await eventually(() => processesWith(join(dir, 'steps')).length === 0);
  await last.runtime[Symbol.asyncDispose]();
});

function bootIdOfMachine(): string {
  return readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim();
}

await t.test('a container whose start times out never starts', async (t) => {
  const clock = new FastForwardClock();
  const { path, pid, resume } = pausingPath('late');
  const { runtime } = await openRuntime('late', undefined, { path, clock });
  const start = startContainer(runtime, containerConfig('exec sleep 306'), 'late');
  const failure = start.then(
    () => undefined,
    (error: unknown) => error,
  );
  await eventually(() => pid() > 0);
  clock.skip(11_000);
  t.match(await failure, { code: 'start-failed', message: /timed out/u });
  resume();
  await eventually(() => readProcessStat(pid()) === undefined);
  await eventually(() => processesWith(join(dir, 'late')).length === 0);
  await runtime[Symbol.asyncDispose]();
});

await t.test(
  'after a reboot, or in a new PID namespace, sandboxes are not ready and their containers’ status is unknown',
  async (t) => {
    const { runtime } = await openRuntime('reboot');
    const { id, sandboxId } = await startContainer(runtime, containerConfig('exec sleep 307'), 'reboot');
    await runtime[Symbol.asyncDispose]();
    const before = processesWith(join(dir, 'reboot'));
    for (const record of [`sandboxes/${sandboxId}.json`, `containers/${id}/container.json`]) {
      const path = join(dir, 'reboot', record);
      const value = JSON.parse(readFileSync(path, 'utf8')) as object;
      writeFileSync(path, JSON.stringify({ ...value, bootId: `${bootIdOfMachine()} 1` }));
    }
    const after = await openRuntime('reboot');
    t.match(await after.runtime.listPodSandbox(), [{ state: 'SANDBOX_NOTREADY', ip: '' }]);
    const status = await after.runtime.containerStatus(id);
    t.match(status, { state: 'CONTAINER_EXITED', reason: 'ContainerStatusUnknown' });
    t.same(processesWith(join(dir, 'reboot')), before, 'pids of the previous boot are not signaled');
    await after.runtime[Symbol.asyncDispose]();
    const again = await openRuntime('reboot');
    t.equal((await again.runtime.containerStatus(id)).finishedAt, status.finishedAt);
    await again.runtime.removePodSandbox(sandboxId);
    await again.runtime[Symbol.asyncDispose]();
    for (const pid of before) process.kill(pid, 'SIGKILL');
    await eventually(() => processesWith(join(dir, 'reboot')).length === 0);
  },
);
