import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { eventually } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { readProcessStat } from '@naru/node/processes';
import type { ContainerConfig, ContainerEvent } from '../src/runtime-service.ts';
import { containerConfig, exited, logLines, PATH, processesWith, runtimeFixture } from './support/runtime-fixture.ts';

const { dir, openRuntime, sandboxConfig, startContainer } = runtimeFixture(t);

await t.test('a container gets only its own environment, and its log is in the CRI format', async (t) => {
  const { runtime } = await openRuntime('env');
  const events: ContainerEvent[] = [];
  runtime.onContainerEvent((event) => events.push(event));
  const config = containerConfig(String.raw`tr '\0' '\n' </proc/$$/environ; echo bad >&2; pwd; printf end; exit 3`, {
    envs: [
      { key: 'GREETING', value: 'it\'s $HOME "and" `more`\nsecond line' },
      { key: 'with.dot', value: '1' },
    ],
    workingDir: '/srv',
  });
  const { id, sandboxId } = await startContainer(runtime, config, 'env');
  const status = await exited(runtime, id);
  t.equal(status.exitCode, 3);
  t.equal(status.reason, 'Error');
  t.ok(status.finishedAt >= status.startedAt && status.startedAt >= status.createdAt - 10);
  const root = join(dir, 'env', 'containers', id, 'root');
  const lines = await eventually(() => {
    const lines = logLines(status.logPath);
    if (!lines.includes('stdout F end') || !lines.includes('stderr F bad')) throw new Error(lines.join('\n'));
    return lines;
  });
  t.same(
    lines.filter((line) => line.startsWith('stdout')),
    [
      `stdout F PATH=${PATH}`,
      'stdout F HOSTNAME=pod-env',
      'stdout F POD_IP=127.99.1.1',
      'stdout F NARU_DNS=127.0.0.1:6446',
      'stdout F GREETING=it\'s $HOME "and" `more`',
      'stdout F second line',
      'stdout F with.dot=1',
      `stdout F NARU_ROOT=${root}`,
      `stdout F ${root}/srv`,
      'stdout F end',
    ],
  );
  t.same(
    events.map(({ type, podUid }) => [type, podUid]),
    [
      ['CONTAINER_CREATED_EVENT', 'env'],
      ['CONTAINER_STARTED_EVENT', 'env'],
      ['CONTAINER_STOPPED_EVENT', 'env'],
    ],
  );
  await runtime.removePodSandbox(sandboxId);
  t.same(readdirSync(join(dir, 'env', 'containers')), []);
  t.same(readdirSync(join(dir, 'env', 'network')), []);
  t.ok(existsSync(status.logPath), 'the log outlives the container');
  await runtime[Symbol.asyncDispose]();
});

await t.test(
  'each sandbox gets its own address, freed addresses are reused in order, and a full range is an error',
  async (t) => {
    const { runtime } = await openRuntime('ipam', '127.99.2.0/29');
    const ids: string[] = [];
    for (let i = 0; i < 6; i++) ids.push(await runtime.runPodSandbox(sandboxConfig(`ip-${i}`)));
    const ips = (await runtime.listPodSandbox()).map(({ ip }) => ip);
    t.same(
      ips,
      [1, 2, 3, 4, 5, 6].map((i) => `127.99.2.${i}`),
    );
    await t.rejects(runtime.runPodSandbox(sandboxConfig('full')), { code: 'network' });
    await runtime.removePodSandbox(ids[1] ?? '');
    await runtime.removePodSandbox(ids[4] ?? '');
    const again = await runtime.runPodSandbox(sandboxConfig('again'));
    const [sandbox] = (await runtime.listPodSandbox()).filter(({ id }) => id === again);
    t.equal(sandbox?.ip, '127.99.2.2');
    await runtime[Symbol.asyncDispose]();
    const reopened = await openRuntime('ipam', '127.99.2.0/29');
    const next = await reopened.runtime.runPodSandbox(sandboxConfig('next'));
    t.equal((await reopened.runtime.listPodSandbox()).find(({ id }) => id === next)?.ip, '127.99.2.5');
    await reopened.runtime[Symbol.asyncDispose]();
  },
);

await t.test('stopping signals the main process, waits, and kills the remaining processes', slow, async (t) => {
  const { runtime } = await openRuntime('stop');
  const polite = await startContainer(
    runtime,
    containerConfig('trap "echo bye; exit 7" TERM; echo ready; while :; do sleep 0.05; done'),
    'polite',
  );
  const politeStatus = await runtime.containerStatus(polite.id);
  await eventually(() => existsSync(politeStatus.logPath) && logLines(politeStatus.logPath).includes('stdout F ready'));
  await runtime.stopContainer(polite.id, { timeoutSeconds: 60 });
  t.equal((await runtime.containerStatus(polite.id)).exitCode, 7);

  const stubborn = await startContainer(
    runtime,
    containerConfig('trap "" TERM; setsid sleep 301 & sleep 302 & echo $! ; echo ready; while :; do sleep 0.05; done'),
    'stubborn',
  );
  const { logPath } = await runtime.containerStatus(stubborn.id);
  await eventually(() => existsSync(logPath) && logLines(logPath).includes('stdout F ready'));
  const child = Number(logLines(logPath)[0]?.split(' ')[2]);
  t.ok(readProcessStat(child) !== undefined);
  const before = performance.now();
  await runtime.stopContainer(stubborn.id, { timeoutSeconds: 0.3 });
  t.ok(performance.now() - before >= 290, 'it had its grace period');
  const status = await runtime.containerStatus(stubborn.id);
  t.equal(status.exitCode, 137);
  const root = join(dir, 'stop', 'containers', stubborn.id, 'root');
  await eventually(() => processesWith(`NARU_ROOT=${root}`).length === 0);
  await runtime.stopContainer(stubborn.id, { timeoutSeconds: 1 });
  await runtime[Symbol.asyncDispose]();
});

await t.test(
  'the log is rotated by renaming and reopening; long lines are split into partial entries',
  slow,
  async (t) => {
    const { runtime } = await openRuntime('rotate');
    const script = `node -e '
    process.on("SIGTERM", () => { console.log("after"); process.exit(0); });
    process.stdout.write("x".repeat(40000) + "\\n");
    for (let i = 0; i < 20000; i++) console.log("line " + i);
    process.stdin.resume(); setInterval(() => {}, 1000)'`;
    const config = containerConfig(script, {
      command: ['sh', '-c', `exec ${script}`],
      envs: [{ key: 'PATH', value: process.env['PATH'] ?? PATH }],
    });
    const { id } = await startContainer(runtime, config, 'rotate');
    const { logPath } = await runtime.containerStatus(id);
    await eventually(() => existsSync(logPath) && readFileSync(logPath, 'latin1').includes('line 19999'));
    renameSync(logPath, `${logPath}.1`);
    await runtime.reopenContainerLog(id);
    await runtime.stopContainer(id, { timeoutSeconds: 60 });
    await eventually(() => logLines(logPath).includes('stdout F after'));
    const first = logLines(`${logPath}.1`);
    t.same(
      first.slice(0, 3).map((line) => [line.slice(0, 8), line.length - 9]),
      [
        ['stdout P', 16384],
        ['stdout P', 16384],
        ['stdout F', 7232],
      ],
    );
    t.same(
      first.slice(3),
      Array.from({ length: 20000 }, (_, i) => `stdout F line ${i}`),
    );
    t.same(logLines(logPath), ['stdout F after']);
    const spooled = readdirSync(join(dir, 'rotate', 'containers', id)).filter((name) => name.startsWith('stdout'));
    t.ok(spooled.length <= 2, 'segments that were moved are gone');
    await runtime[Symbol.asyncDispose]();
  },
);

await t.test('a missing program and an image without a command fail to start with a clear message', async (t) => {
  const { runtime } = await openRuntime('fail');
  const sandbox = sandboxConfig('fail');
  const sandboxId = await runtime.runPodSandbox(sandbox);
  const cases: [readonly string[], string][] = [
    [['no-such-program'], 'exec: "no-such-program": executable file not found in $PATH'],
    [['/no/such'], 'exec: "/no/such": stat /no/such: no such file or directory'],
    [['/etc/passwd'], 'exec: "/etc/passwd": permission denied'],
    [[], 'no command specified'],
  ];
  for (const [command, message] of cases) {
    const id = await runtime.createContainer(sandboxId, containerConfig('', { command }), sandbox);
    await t.rejects(runtime.startContainer(id), { code: 'start-failed' });
    t.match(await runtime.containerStatus(id), {
      state: 'CONTAINER_EXITED',
      exitCode: 128,
      reason: 'StartError',
      message,
    });
  }
  await runtime.removePodSandbox(sandboxId);
  await runtime[Symbol.asyncDispose]();
});

await t.test(
  'mounts appear below the root; commands run by execSync see them, and are killed at their deadline',
  async (t) => {
    const { runtime } = await openRuntime('exec');
    const volume = join(dir, 'volume');
    rmSync(volume, { recursive: true, force: true });
    mkdirSync(volume);
    writeFileSync(join(volume, 'greeting'), 'hello\n');
    const config = containerConfig('cat etc/config/greeting; exec sleep 300', {
      mounts: [{ containerPath: '/etc/config', hostPath: volume, readonly: true }],
      envs: [{ key: 'A', value: 'b' }],
    });
    const { id, sandboxId } = await startContainer(runtime, config, 'exec');
    const ok = await runtime.execSync(id, ['sh', '-c', 'cat etc/config/greeting; echo $A >&2; exit 4'], {
      timeoutSeconds: 60,
    });
    t.equal(ok.stdout.toString(), 'hello\n');
    t.equal(ok.stderr.toString(), 'b\n');
    t.equal(ok.exitCode, 4);
    const ended = await runtime.execSync(id, ['sh', '-c', 'kill -TERM $$'], { timeoutSeconds: 60 });
    t.equal(ended.exitCode, 143);
    await t.rejects(runtime.execSync(id, ['sleep', '303'], { timeoutSeconds: 0.1 }), { code: 'deadline-exceeded' });
    await t.rejects(runtime.execSync(id, ['nope'], { timeoutSeconds: 60 }), { code: 'start-failed' });
    const { logPath } = await runtime.containerStatus(id);
    await eventually(() => logLines(logPath).includes('stdout F hello'));
    await runtime.removePodSandbox(sandboxId);
    t.ok(existsSync(join(volume, 'greeting')), 'removing a container does not follow its mounts');
    await eventually(() => processesWith(join(dir, 'exec')).length === 0);
    await runtime[Symbol.asyncDispose]();
  },
);

/** Directories for volumes, and a container that mounts the first at /app and another at `path`. */
function nestedVolumes(name: string) {
  const [outer = '', inner = '', other = ''] = ['outer', 'inner', 'other'].map((each) => join(dir, `${name}-${each}`));
  for (const each of [outer, inner, other]) mkdirSync(each);
  const config = (path: string, hostPath: string): ContainerConfig =>
    containerConfig('exec sleep 300', {
      mounts: [
        { containerPath: `/app/${path}`, hostPath, readonly: false },
        { containerPath: '/app', hostPath: outer, readonly: false },
      ],
    });
  return { outer, inner, other, config };
}

await t.test('the link of a nested mount is in the outer volume only while a container needs it', async (t) => {
  const { runtime } = await openRuntime('nested');
  const { outer, inner, other, config } = nestedVolumes('nested');
  // As an earlier release left it.
  symlinkSync('/data/pods/00000000-0000-0000-0000-000000000000/volumes/gone', join(outer, 'data'));
  const first = await startContainer(runtime, config('data', inner), 'nested-1');
  const second = await startContainer(runtime, config('data', inner), 'nested-2');
  await t.rejects(
    startContainer(runtime, config('data', other), 'nested-3'),
    /another container has a different volume/u,
  );
  await runtime.removePodSandbox(first.sandboxId);
  await runtime.execSync(second.id, ['touch', 'app/data/file'], { timeoutSeconds: 0 });
  t.same(readdirSync(inner), ['file']);
  await runtime.stopContainer(second.id, { timeoutSeconds: 0 });
  t.ok(lstatSync(join(outer, 'data')).isDirectory(), 'an empty mount point stays');
  const third = await startContainer(runtime, config('data', other), 'nested-3');
  await runtime.removeContainer(second.id);
  await runtime.execSync(third.id, ['touch', 'app/data/later'], { timeoutSeconds: 0 });
  await runtime.removePodSandbox(third.sandboxId);
  t.same([readdirSync(inner), readdirSync(other), readdirSync(join(outer, 'data'))], [['file'], ['later'], []]);
  await runtime[Symbol.asyncDispose]();
});

await t.test("a nested mount neither replaces a volume's files and links nor follows a link out of it", async (t) => {
  const { runtime } = await openRuntime('taken');
  const { outer, inner, other, config } = nestedVolumes('taken');
  symlinkSync(other, join(outer, 'link'));
  writeFileSync(join(outer, 'file'), 'mine');
  for (const [path, message] of [
    ['link', /has a symbolic link named link/u],
    ['link/below', /resolves to a path outside the volume/u],
    ['file', /has files there/u],
  ] as const)
    await t.rejects(startContainer(runtime, config(path, inner), 'taken'), message);
  t.equal(readlinkSync(join(outer, 'link')), other);
  t.equal(readFileSync(join(outer, 'file'), 'utf8'), 'mine');
  t.same([readdirSync(other), readdirSync(join(dir, 'taken', 'containers'))], [[], []]);
  await runtime[Symbol.asyncDispose]();
});

await t.test('a container that left a read-only directory in its root is removed', async (t) => {
  const { runtime } = await openRuntime('read-only');
  const { id, sandboxId } = await startContainer(runtime, containerConfig('mkdir d; touch d/f; chmod 555 d'), 'ro');
  await exited(runtime, id);
  await runtime.removePodSandbox(sandboxId);
  t.same(readdirSync(join(dir, 'read-only', 'containers')), []);
  await runtime[Symbol.asyncDispose]();
});
