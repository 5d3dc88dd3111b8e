import { totalmem } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { silentLogger } from '@naru/component';
import { eventually } from '@naru/testkit';
import { diskBackedDir, memoryLimitBytes, OomKills } from '@naru/node/machine-memory';
import { memoryFlags } from '../src/places/compose/component-service.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import type { SavedOptions } from '../src/machine/saved-options.ts';
import { describeCompose } from '../src/places/compose/compose-cluster.ts';
import { nodeFlagsOf } from '../src/host/processes/component-command.ts';
import { ManagedProcess } from '../src/supervisor/processes/managed-process.ts';
import { budgetArgs, describeMemoryShortage, memoryBudgetBytes } from '../src/spec/memory-budget.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { describeOomKills, explain } from '../src/supervisor/diagnosis.ts';

const MIB = 2 ** 20;
const compact = { compact: true, kv: 1, apiservers: 1, nodes: 1 } as const;
const processesOf = (options: Partial<SavedOptions>) =>
  describeCluster({ ...defaultOptions, dataDir: '/data', ...options }).processes;
const inMib = (args: readonly string[]): readonly string[] =>
  [...new Set(args)].map((arg) => arg.replace(/=(\d+)/u, (_, bytes) => ` ${Math.floor(Number(bytes) / MIB)}`));

await t.test('the memory limit is the lowest of the machine, the cgroup and its ancestors', async (t) => {
  const limit = (cgroup: string, files: Record<string, string>): number =>
    memoryLimitBytes((path) =>
      path === '/proc/self/cgroup' ? cgroup : (files[path.replace('/sys/fs/cgroup/', '')] ?? ''),
    );
  t.equal(limit('0::/a/b\n', { 'a/b/memory.max': 'max\n', 'a/memory.max': '700\n' }), 700);
  t.equal(limit('0::/\n', { 'memory.max': '700\n', 'memory.high': '600\n' }), 600);
  t.equal(limit('4:memory:/a:b\n0::/\n', { 'memory/a:b/memory.limit_in_bytes': '500\n' }), 500);
  t.equal(limit('4:memory:/docker/id\n', { 'memory/memory.limit_in_bytes': '400\n' }), 400);
  t.equal(limit('4:memory:/\n', { 'memory/memory.limit_in_bytes': '9223372036854771712\n' }), totalmem());
  t.equal(limit('', {}), totalmem());
});

await t.test('the budget follows the limit and the number of copies, and explicit flags win', async (t) => {
  const flags = (limitMib: number, options: Partial<SavedOptions> = {}): readonly string[] => {
    const processes = processesOf(options);
    return inMib(processes.flatMap((spec) => budgetArgs(spec, memoryBudgetBytes(processes, limitMib * MIB))));
  };
  t.strictSame(flags(512, compact), ['--object-quota-bytes 33']);
  t.strictSame(flags(1024), ['--log-cache-bytes 1', '--object-quota-bytes 15']);
  t.strictSame(flags(512), ['--log-cache-bytes 1', '--object-quota-bytes 8']);
  t.strictSame(flags(32_768), ['--object-quota-bytes 2660']);
  t.strictSame(flags(1024, { extraConfig: ['apiserver.object-quota-bytes=0', 'kv.log-cache-bytes=1'] }), []);
  t.strictSame(flags(1024, { extraConfig: ['kv.quota-backend-bytes=4000000000'] }), []);
});

await t.test('only an API server with ample memory gets a larger young generation', async (t) => {
  const isLarger = (component: string, limitMib: number): boolean =>
    !nodeFlagsOf(component, limitMib * MIB).includes('--max-semi-space-size=8');
  t.strictSame(
    [isLarger('apiserver', 8192), isLarger('apiserver', 4096), isLarger('kv-raft', 8192)],
    [true, false, false],
  );
});

await t.test('only a store member with scarce memory is optimized for size', async (t) => {
  const isSmall = (component: string, limitMib: number): boolean =>
    nodeFlagsOf(component, limitMib * MIB).includes('--optimize-for-size');
  t.strictSame([isSmall('kv-raft', 1024), isSmall('kv-raft', 2048), isSmall('apiserver', 1024)], [true, false, false]);
});

await t.test('API servers keep large objects on disk if the budget is small', async (t) => {
  const flags = (budgetMib: number, ...args: string[]): readonly string[] =>
    inMib(budgetArgs({ role: 'apiserver', args }, budgetMib * MIB, '/data'));
  t.strictSame(flags(20), ['--object-quota-bytes 20', '--large-object-dir=/data', '--large-object-quota-bytes 300']);
  t.strictSame(flags(320), ['--object-quota-bytes 320']);
  t.strictSame(flags(20, '--large-object-dir='), ['--object-quota-bytes 20']);
  t.strictSame(['/dev/shm', join(t.testdir(), 'missing')].map(diskBackedDir), [undefined, undefined]);
});

await t.test("under Compose, the host and the service's container both limit the budget", async (t) => {
  const topology = describeCompose({ dataDir: '/naru', nodes: 'images', address: '192.0.2.1' });
  const flags = (containerMib: number): readonly string[] =>
    topology.processes
      .filter(({ role }) => role === 'apiserver')
      .flatMap((spec) =>
        inMib(memoryFlags(topology, spec, { hostBytes: 4096 * MIB, containerBytes: containerMib * MIB })),
      );
  t.strictSame([flags(4096), flags(512)], [['--object-quota-bytes 278'], ['--object-quota-bytes 83']]);
});

await t.test('a cluster that does not fit gets a warning, which names --compact if that helps', async (t) => {
  t.match(describeMemoryShortage(processesOf({}), 512 * MIB), /needs about 936 MiB .* has 512 MiB.* --compact/u);
  t.match(describeMemoryShortage(processesOf(compact), 256 * MIB), /Add memory, or run fewer pods\.$/u);
  t.equal(describeMemoryShortage(processesOf({}), 1024 * MIB), undefined);
  t.equal(describeMemoryShortage(processesOf(compact), 512 * MIB), undefined);
});

await t.test('a SIGKILL is reported as a lack of memory if the cgroup has counted an OOM kill', async (t) => {
  let count = 3;
  const oomKills = new OomKills((path) => (path.endsWith('memory.events.local') ? `oom 9\noom_kill ${count}\n` : ''));
  t.equal(oomKills.explains(1), false, 'earlier kills do not count');
  const cwd = t.testdir();
  const managed = new ManagedProcess({
    spec: { name: 'kv-1', role: 'kv', package: 'kv-raft', args: [], healthUrl: '' },
    command: ['sleep', '600'],
    env: process.env,
    cwd,
    logFile: join(cwd, 'log'),
    logger: silentLogger(),
    oomKills,
    onChange: () => undefined,
  });
  t.teardown(async () => await managed.kill());
  managed.start();
  const pid = managed.pid ?? Number.NaN;
  t.strictSame(describeOomKills([managed.status()], MIB), []);
  count++;
  process.kill(pid, 'SIGKILL');
  await eventually(() => managed.pid !== pid);
  const all = [managed.status()];
  t.match(describeOomKills(all, 512 * MIB)[0], /^memory ran out: the kernel killed kv-1, .* The limit is 512 MiB/u);
  t.equal(explain(all, [{ name: 'kv-1', error: 'peer unreachable' }], new Date())[0], 'kv-1 exited (out of memory)');
  t.strictSame([oomKills.explains(pid), oomKills.explains(1)], [true, false], 'one kill explains one process');
});
