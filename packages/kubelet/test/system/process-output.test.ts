// The backpressure on a process container's output.
import assert from 'node:assert/strict';
import { existsSync, globSync, mkdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { silentLogger } from '@naru/component';
import { eventually, FastForwardClock, VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { readProcessStat } from '@naru/node/processes';
import { LogManager } from '../../src/log/log-manager.ts';
import { containerConfig, exited, logLines, processesWith, runtimeFixture } from '../support/runtime-fixture.ts';

const MIB = 2 ** 20;
const { dir, openRuntime, sandboxConfig, startContainer } = runtimeFixture(t);

/** Lines of 1 KiB, 20 MiB in all. */
const LINES = 20 * 1024;
const FLOOD = `seq -f %01023.0f ${LINES}`;
const AWAIT_GO = 'until [ -e go ]; do sleep 0.02; done';

const sizeOf = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0;

/** Starts a container that runs `script` once `go` is called. */
async function startGated(name: string, script: string) {
  const { runtime } = await openRuntime(name);
  const { id, sandboxId } = await startContainer(runtime, containerConfig(`${AWAIT_GO}; ${script}`), name);
  const { logPath } = await runtime.containerStatus(id);
  const own = join(dir, name, 'containers', id);
  const has = (file: string): boolean => existsSync(join(own, file));
  const commandOf = (pid: number): string => readFileSync(`/proc/${pid}/comm`, 'latin1').trim();
  return {
    runtime,
    id,
    sandboxId,
    logPath,
    own,
    has,
    go: () => writeFileSync(join(own, 'root', 'go'), ''),
    backlog: () => globSync(join(own, 'std{out,err}.*')).reduce((sum, path) => sum + sizeOf(path), 0),
    /** Resolves once the shim waits for the kubelet, or has taken all output. */
    settled: async () =>
      await eventually(() => has('drained') || processesWith(`NARU_SHIM=${own}`).map(commandOf).includes('sleep')),
  };
}

/** The numbers that a log has on stdout, with partial entries joined. */
function loggedNumbers(logPath: string): number[] {
  const parts = logLines(logPath).map((line) => line.slice(9) + (line.startsWith('stdout F') ? '\n' : ''));
  return parts.join('').trimEnd().split('\n').map(Number);
}

const isSequence = (numbers: readonly number[]): boolean => numbers.every((each, i) => each === i + 1);

await t.test('a container blocks while no kubelet takes its output, and the next kubelet logs all of it', async (t) => {
  const container = await startGated('blocked', FLOOD);
  await container.runtime[Symbol.asyncDispose]();
  container.go();
  await container.settled();
  t.notOk(container.has('exit'), 'the container waits');
  t.ok(container.backlog() <= 2 * MIB, `the backlog of ${container.backlog()} bytes is bounded`);
  const { runtime } = await openRuntime('blocked');
  t.equal((await exited(runtime, container.id)).exitCode, 0);
  await eventually(() => loggedNumbers(container.logPath).length === LINES);
  t.ok(isSequence(loggedNumbers(container.logPath)));
  await runtime[Symbol.asyncDispose]();
});

await t.test('the output in the pipe is kept if a blocked container exits while no kubelet runs', async (t) => {
  const container = await startGated('exits', `${FLOOD} & until [ -e stop ]; do sleep 0.02; done; kill $!; wait`);
  await container.runtime[Symbol.asyncDispose]();
  container.go();
  await container.settled();
  const before = container.backlog();
  writeFileSync(join(container.own, 'root', 'stop'), '');
  await eventually(() => container.has('drained'));
  const spooled = container.backlog();
  t.ok(spooled > before, 'the shim has emptied the pipe');
  const { runtime } = await openRuntime('exits');
  await eventually(() => loggedNumbers(container.logPath).length === Math.ceil(spooled / 1024));
  t.ok(isSequence(loggedNumbers(container.logPath).slice(0, -1)));
  await runtime[Symbol.asyncDispose]();
});

await t.test('a process that has escaped its container cannot keep writing to the log', async (t) => {
  const writer = `until [ -e ../exit ]; do sleep 0.02; done; exec ${FLOOD}`;
  const escape = `setsid env -i sh -c 'echo $$ >escaped; ${writer}' & until [ -s escaped ]; do sleep 0.02; done`;
  const container = await startGated('escaped', escape);
  container.go();
  await eventually(() => container.has('drained'));
  const pid = Number(readFileSync(join(container.own, 'root', 'escaped'), 'latin1'));
  await eventually(() => (readProcessStat(pid)?.state ?? 'Z') === 'Z');
  await exited(container.runtime, container.id);
  t.ok(sizeOf(container.logPath) + container.backlog() < 5 * MIB);
  await container.runtime[Symbol.asyncDispose]();
});

await t.test('a log is rotated before the next periodic check if it grows fast, and no line is lost', async (t) => {
  const lines = 3 * 1024;
  const container = await startGated('rotated', `seq -f %01023.0f ${lines}; exec sleep 600`);
  const { runtime, logPath } = container;
  const stop = new AbortController();
  const policy = { maxBytes: MIB / 4, maxFiles: 10, intervalMs: 3_600_000 };
  const clock = new VirtualClock();
  new LogManager({ ...policy, runtime, clock, logger: silentLogger(), signal: stop.signal }).start();
  container.go();
  const texts = await eventually(async () => {
    await clock.advance(1000);
    const paths = [...globSync(`${logPath}.*`).toSorted(), logPath];
    const read = paths.map((path) => (path.endsWith('.gz') ? gunzipSync(readFileSync(path)) : readFileSync(path)));
    assert.equal(Buffer.concat(read).toString().split(' stdout F ').length - 1, lines);
    return read;
  });
  for (const { length } of texts) t.ok(length < 1.25 * MIB, `a file has ${length} bytes`);
  stop.abort();
  await runtime.removePodSandbox(container.sandboxId);
  await runtime[Symbol.asyncDispose]();
});

await t.test('a slow attached client blocks the container, and gets all output', async (t) => {
  const container = await startGated('attached', FLOOD);
  const attachment = await container.runtime.attach(container.id, { stdin: false });
  const output = attachment.output('stdout', new AbortController().signal)[Symbol.asyncIterator]();
  const first = output.next();
  container.go();
  await first;
  await container.settled();
  t.ok(container.backlog() <= 2 * MIB);
  let bytes = 0;
  for (let next = await first; next.done !== true; next = await output.next()) bytes += next.value.length;
  t.equal(bytes, LINES * 1024);
  await container.runtime[Symbol.asyncDispose]();
});

await t.test('a container continues if its log cannot be written', async (t) => {
  const logPath = join(sandboxConfig('full').logDirectory, 'main', '0.log');
  mkdirSync(dirname(logPath), { recursive: true });
  symlinkSync('/dev/full', logPath);
  const container = await startGated('full', `seq -f %01023.0f ${3 * 1024}`);
  container.go();
  t.equal((await exited(container.runtime, container.id)).exitCode, 0);
  await container.runtime[Symbol.asyncDispose]();
});

/** An exited container with a backlog in segments of 16 MiB, as the shim of release 0.5.0 leaves it. */
async function withBacklog(name: string, lines: readonly string[]) {
  const container = await startGated(name, 'true');
  await container.runtime[Symbol.asyncDispose]();
  container.go();
  await eventually(() => container.has('drained'));
  for (const [i, line] of lines.entries())
    writeFileSync(join(container.own, `stdout.${i}`), Buffer.alloc(16 * MIB, `${line}\n`));
  const clock = new FastForwardClock();
  return { ...container, clock, runtime: (await openRuntime(name, undefined, { clock })).runtime };
}

await t.test('removing a container does not first move its backlog to the log', async (t) => {
  const { runtime, clock, id, logPath, own } = await withBacklog('removed', ['a'.repeat(63), 'b'.repeat(63)]);
  // The runtime reports the exit once the log is complete, or after a timeout.
  clock.skip(3000);
  t.match(await runtime.listContainers(), [{ state: 'CONTAINER_EXITED' }]);
  const before = sizeOf(logPath);
  await runtime.removeContainer(id);
  t.ok(sizeOf(logPath) - before < MIB, `the removal wrote ${sizeOf(logPath) - before} bytes`);
  t.notOk(existsSync(own));
  await runtime[Symbol.asyncDispose]();
});

await t.test('of a backlog from a shim without backpressure, only the newest output is kept', async (t) => {
  const lines = ['a', 'b', 'c', 'd'].map((each) => each.repeat(8191));
  const { runtime, logPath, backlog } = await withBacklog('old', lines);
  t.equal(backlog(), 32 * MIB);
  await eventually(() => assert.ok(backlog() === 16 * MIB && sizeOf(logPath) > 32 * MIB));
  t.same([...new Set(logLines(logPath).map((line) => line.at(-1)))], ['c', 'd']);
  await runtime[Symbol.asyncDispose]();
});
