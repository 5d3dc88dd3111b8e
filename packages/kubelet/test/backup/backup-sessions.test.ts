// The kubelet's backup sessions, with real processes for containers.
import { spawn } from 'node:child_process';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Pod, Stored } from '@naru/api';
import { silentLogger } from '@naru/component';
import type { SessionCalls, SessionResponse } from '@naru/node/backups';
import { otherProcesses, sendSignal } from '@naru/node/processes';
import { eventually, VirtualClock } from '@naru/testkit';
import t, { type Test } from '@naru/testkit/tap';
import { BackupSessions, holdsDirOf } from '../../src/backup/backup-sessions.ts';
import { containerStatus } from '../support/container-status.ts';

const claims = ['ns/data'];
const [PRE, POST] = ['pre.hook.backup.velero.io', 'post.hook.backup.velero.io'];

function podOf(name: string, annotations = {}, { claimName = 'data', readOnly = false } = {}): Stored<Pod> {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'ns', uid: name, annotations },
    spec: {
      containers: [{ name: 'main', volumeMounts: [{ name: 'v', mountPath: '/v', readOnly }] }],
      volumes: [{ name: 'v', persistentVolumeClaim: { claimName } }],
    },
  };
}

/** Each container is a shell with a child that has left its session, as PostgreSQL's do. A hook fails if it is named `false`. */
async function startNode(t: Test, pods: readonly Stored<Pod>[]) {
  const [clock, rootDir] = [new VirtualClock(), t.testdir()];
  const start = (): number =>
    Number(spawn('sh', ['-c', 'setsid sleep 60 & wait'], { detached: true, stdio: 'ignore' }).pid);
  const pids = new Map(pods.map(({ metadata }) => [metadata.name, start()]));
  const processesOf = (name: string) =>
    otherProcesses().filter(({ pid, parent }) => [pid, parent].includes(pids.get(name) ?? -1));
  await eventually(() => [...pids.keys()].every((name) => processesOf(name).length === 2));
  t.teardown(() => {
    for (const { pid } of [...pids.keys()].flatMap(processesOf)) sendSignal(pid, 'SIGKILL');
  });
  const [ran, suspended]: [string[], Set<string>] = [[], new Set()];
  const boot = async (): Promise<BackupSessions> => {
    const sessions = new BackupSessions({
      rootDir,
      path: process.env['PATH'] ?? '',
      locate: async (volume) => await Promise.resolve(join(rootDir, volume)),
      hasAllPods: () => true,
      pods: () =>
        pods.map((pod) => ({
          pod,
          lastRead: { sandboxes: [], containers: [containerStatus({ id: pod.metadata.name })] },
        })),
      runtime: {
        containerPid: async (id) => await Promise.resolve(pids.get(id)),
        async execSync(id, command, { timeoutSeconds }) {
          ran.push(`${id} ${JSON.stringify(command)} ${timeoutSeconds}s`);
          const output = Buffer.from('a secret');
          return await Promise.resolve({ exitCode: command[0] === 'false' ? 1 : 0, stdout: output, stderr: output });
        },
      },
      cgroupOf: () => '',
      suspendProbes: (uid) => suspended.add(uid) && { [Symbol.dispose]: () => void suspended.delete(uid) },
      clock,
      logger: silentLogger(),
    });
    await sessions.recover(Promise.resolve());
    return sessions;
  };
  const sessions = await boot();
  t.teardown(async () => await sessions[Symbol.asyncDispose]());
  let count = 0;
  const call = async (method: keyof SessionCalls, argument = {}, number = count++): Promise<SessionResponse> =>
    await sessions.handle({ session: 's', number, method, argument });
  const isPaused = (name: string): boolean => processesOf(name).every(({ state }) => state === 'T');
  const isRunning = (name: string): boolean => processesOf(name).every(({ state }) => state !== 'T');
  return { clock, rootDir, ran, suspended, boot, call, isPaused, isRunning };
}

await t.test('pods with hooks run them once, and the others that may write are paused without probes', async (t) => {
  const hooks = { [`${PRE}/command`]: '["dump", "a b"]', [`${PRE}/timeout`]: '3m', [`${POST}/command`]: '/bin/done' };
  const { call, ran, suspended, isPaused, isRunning } = await startNode(t, [
    podOf('hooked', hooks),
    podOf('writer'),
    podOf('freezer', { [`${PRE}/command`]: '["/sbin/fsfreeze", "--freeze", "/v"]', [`${POST}/command`]: 'thaw' }),
    podOf('tolerant', { [`${PRE}/command`]: 'false', [`${PRE}/on-error`]: 'Continue' }),
    podOf('reader', {}, { readOnly: true }),
    podOf('stranger', hooks, { claimName: 'other' }),
  ]);
  t.same(await call('runHooks', { claims }), { state: 'done', result: { hooked: 1, others: 3 } });
  await call('runHooks', { claims }, 0);
  t.same(ran.splice(0), ['hooked ["dump","a b"] 180s', 'tolerant ["false"] 30s']);
  await call('pause', { limitMs: 60_000 });
  const paused = ['writer', 'freezer', 'tolerant'];
  await eventually(() => paused.every(isPaused));
  t.same([...suspended], paused);
  t.ok(['hooked', 'reader', 'stranger'].every(isRunning));
  t.match(await call('release'), { result: { hasExpired: false } });
  t.ok(paused.every(isRunning));
  t.same([ran, suspended.size], [['hooked ["/bin/done"] 30s'], 0]);
});

await t.test('as in Velero, a hook with a zero or invalid timeout runs with the default', async (t) => {
  const pods = ['0s', '90'].map((timeout) =>
    podOf(timeout, { [`${PRE}/command`]: 'dump', [`${PRE}/timeout`]: timeout }),
  );
  const { call, ran } = await startNode(t, pods);
  await call('runHooks', { claims });
  t.same(ran, ['0s ["dump"] 30s', '90 ["dump"] 30s']);
});

await t.test('a pause ends by itself at its limit', async (t) => {
  const { call, suspended, isRunning } = await startNode(t, [podOf('writer')]);
  await call('runHooks', { claims });
  await call('pause', { limitMs: 100 });
  await eventually(() => suspended.size === 0);
  t.ok(isRunning('writer'));
  t.match(await call('release'), { result: { hasExpired: true } });
});

await t.test('a session whose client is gone releases its pods, and cannot be continued', async (t) => {
  const { call, clock, ran, isRunning } = await startNode(t, [podOf('writer', { [`${POST}/command`]: 'done' })]);
  await call('runHooks', { claims });
  await call('pause', { limitMs: 60_000 });
  await clock.advance(20_000);
  await eventually(() => ran.length === 1);
  t.ok(isRunning('writer'));
  t.match(await call('release'), { state: 'failed', message: /lost contact/u });
});

await t.test('a new kubelet resumes the pods of a killed one, and runs their post-backup hooks', async (t) => {
  const node = await startNode(t, [podOf('writer', { [`${POST}/command`]: 'done' })]);
  await node.call('runHooks', { claims });
  await node.call('pause', { limitMs: 60_000 });
  await eventually(() => node.isPaused('writer'));
  await node.boot();
  t.ok(node.isRunning('writer'));
  t.same([node.ran, readdirSync(holdsDirOf(node.rootDir))], [['writer ["done"] 30s'], []]);
});

for (const [annotations, message] of [
  [{ [`${PRE}/command`]: 'false' }, /^the pre-backup hook of pod ns\/p exited with 1$/u],
  [{ [`${PRE}/command`]: '["a", 1]' }, /velero.io\/command must be a program, or a JSON array/u],
  [{ [`${PRE}/command`]: 'false', [`${PRE}/on-error`]: 'Ignore' }, /exited with 1$/u],
  [{ [`${POST}/command`]: 'a', [`${POST}/container`]: 'typo' }, /container must be the name of a container/u],
] as const)
  await t.test(`a hook fails the backup: ${JSON.stringify(Object.values(annotations))}`, async (t) => {
    const { call } = await startNode(t, [podOf('p', annotations)]);
    t.match(await call('runHooks', { claims }), { state: 'failed', message });
  });

await t.test('a volume is not replaced under a pod, nor outside its directory', async (t) => {
  const { call, rootDir } = await startNode(t, [podOf('reader', {}, { readOnly: true })]);
  mkdirSync(join(rootDir, '.restoring-pvc-a', 'pvc-former'), { recursive: true });
  writeFileSync(join(rootDir, '.restoring-pvc-a', 'pvc-former', 'restored'), '');
  mkdirSync(join(rootDir, 'pvc-a'));
  t.match(await call('install', { volume: 'pvc-a', claim: 'ns/data' }), { message: 'pod ns/reader uses the claim' });
  t.match(await call('setAside', { volume: '../a', claim: 'ns/idle' }), { message: 'invalid volume name' });
  const aside = join(rootDir, 'pvc-a.before-restore');
  t.match(await call('install', { volume: 'pvc-a', claim: 'ns/idle' }), { result: { aside } });
  t.same(
    [readdirSync(rootDir), readdirSync(join(rootDir, 'pvc-a'))],
    [['pvc-a', 'pvc-a.before-restore'], ['restored']],
  );
});
