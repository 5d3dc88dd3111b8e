import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { silentLogger } from '@naru/component';
import { eventually } from '@naru/testkit';
import { ManagedProcess } from '../src/supervisor/processes/managed-process.ts';
import { killLeftovers, processStartTime, writeProcessTable } from '../src/host/processes/process-table.ts';

/** A grace period that a process which obeys SIGTERM never reaches. */
const GRACE_MS = 60_000;

function managed(dir: string, script: string): ManagedProcess {
  return new ManagedProcess({
    spec: { name: 'x', role: 'kv', package: 'kv-raft', args: [], healthUrl: '' },
    command: [process.execPath, '-e', script],
    env: {},
    cwd: dir,
    logFile: join(dir, 'x.log'),
    logger: silentLogger(),
    onChange: () => undefined,
  });
}

await t.test(
  'a process that crashes is restarted, but one that the supervisor kills stays down until it is started',
  async (t) => {
    const managedProcess = managed(t.testdir(), 'setInterval(() => {}, 1000)');
    managedProcess.start();
    const first = managedProcess.pid ?? 0;
    process.kill(first, 'SIGKILL');
    await eventually(() => managedProcess.pid !== undefined && managedProcess.pid !== first);
    t.match(managedProcess.status(), { restarts: 1, state: 'starting', exit: 'SIGKILL' });
    managedProcess.markRunning();
    t.ok(managedProcess.pause());
    t.equal(managedProcess.state, 'paused');
    t.ok(managedProcess.resume());
    await managedProcess.kill();
    t.match(managedProcess.status(), { state: 'killed', exit: 'SIGKILL' });
    t.equal(managedProcess.pid, undefined);
    t.notOk(managedProcess.pause(), 'nothing to pause');
    managedProcess.start();
    t.equal(managedProcess.state, 'starting');
    await managedProcess.stop(GRACE_MS);
    t.equal(managedProcess.state, 'stopped');
  },
);

await t.test('a process that ignores SIGTERM is killed after its grace period, even when paused', async (t) => {
  const dir = t.testdir();
  const managedProcess = managed(
    dir,
    "process.on('SIGTERM', () => {}); console.log('up'); setInterval(() => {}, 1000)",
  );
  managedProcess.start();
  await eventually(async () => (await readFile(join(dir, 'x.log'), 'utf8')).includes('up'));
  managedProcess.pause();
  await managedProcess.stop(50);
  t.match(managedProcess.status(), { state: 'stopped', exit: 'SIGKILL' });
});

await t.test('a replacement overlaps with the old process, and a stop ends both', slow, async (t) => {
  const dir = t.testdir();
  const say = (what: string): string => `console.log(process.pid, '${what}', Date.now())`;
  const program = `process.on('SIGTERM', () => { ${say('ends')}; process.exit(0); }); ${say('up')}; setInterval(() => {}, 1000)`;
  const managedProcess = managed(dir, program);
  const lines = async (): Promise<string[]> => (await readFile(join(dir, 'x.log'), 'utf8')).trim().split('\n');
  managedProcess.start();
  await eventually(async () => (await lines())[0]?.includes('up') === true);
  managedProcess.markRunning();
  const first = managedProcess.pid;
  const isReady = async (pid: number): Promise<boolean> => (await lines()).some((each) => each.startsWith(`${pid} up`));
  t.equal(await managedProcess.overlap({ isReady, timeoutMs: 60_000, graceMs: GRACE_MS }), undefined);
  const said = await lines();
  t.match(
    said,
    [`${first} up`, `${managedProcess.pid} up`, `${first} ends`].map((each) => new RegExp(`^${each}`, 'u')),
  );
  managedProcess.markRunning();
  t.equal(managedProcess.status().restarts, 0);
  const second = managedProcess.pid ?? 0;
  const never = { isReady: async () => await Promise.resolve(false), graceMs: GRACE_MS };
  t.equal(await managedProcess.overlap({ ...never, timeoutMs: 0 }), 'timed out');
  t.strictSame(managedProcess.pids, [second], 'the old process stays if the new one is not ready');
  const replacing = managedProcess.overlap({ ...never, timeoutMs: 60_000 });
  const { pids } = managedProcess;
  t.equal(pids.length, 2);
  await managedProcess.stop(GRACE_MS);
  await replacing;
  for (const pid of pids) t.throws(() => process.kill(pid, 0), { code: 'ESRCH' });
});

await t.test('leftover processes of a killed supervisor are killed, unless their pid has been reused', async (t) => {
  const dir = t.testdir();
  const table = join(dir, 'processes.json');
  const managedProcess = managed(dir, 'setInterval(() => {}, 1000)');
  managedProcess.start();
  const pid = managedProcess.pid ?? 0;
  const startTime = (await processStartTime(pid)) ?? '';
  await writeProcessTable(table, [{ name: 'other', pid: process.pid, startTime: 'never' }]);
  t.same(await killLeftovers(table), [], 'the start time does not match');
  const ended = managedProcess.stop.bind(managedProcess);
  await writeProcessTable(table, [{ name: 'x', pid, startTime }]);
  t.same(await killLeftovers(table), ['x']);
  await ended(10);
  await writeFile(table, '[]');
  t.same(await killLeftovers(table), []);
  t.same(await killLeftovers(join(dir, 'none.json')), []);
});
