import { mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ProcessCluster, runProgram } from '@naru/testkit';
import { ensureEtcdctl, ensureUpstreamKubectl } from '../../scripts/programs.ts';
import { pack } from '../../test/e2e/tarball.ts';
import type { Bench } from '../bench.ts';
import { compareSides, none } from '../compare.ts';
import { startStoreCluster } from '../kv/store-cluster.ts';
import { median } from '../machine.ts';
import { childrenCpuSeconds } from '../process-figures.ts';

const ROUNDS = 3;
/** The runs of one round, enough for the resolution of the CPU clock. */
const RUNS = 5;
const root = join(import.meta.dirname, '..', '..');

interface Comparison {
  /** naru's arguments. */
  readonly ours: string;
  /** The nearest command of kubectl or etcdctl. */
  readonly theirs: string;
}

const comparisons: Readonly<Record<string, Comparison>> = {
  help: { ours: '--help', theirs: 'kubectl --help' },
  version: { ours: 'version', theirs: 'kubectl version --client' },
  completion: { ours: 'completion bash', theirs: 'kubectl completion bash' },
  tab: { ours: 'completion bash -- logs', theirs: 'kubectl __complete logs h' },
  status: { ours: 'status', theirs: 'kubectl get nodes' },
  kubeconfig: { ours: 'kubeconfig merge --kubeconfig=merged', theirs: 'kubectl config view --flatten' },
  logs: { ours: 'logs kv-1', theirs: 'kubectl logs hello' },
  leader: { ours: 'leader', theirs: 'etcdctl endpoint status' },
  backup: { ours: 'backup naru.snapshot', theirs: 'etcdctl snapshot save etcd.snapshot' },
};
const names = Object.keys(comparisons);

/** Unpacks the package into `dir`. @returns its command's file */
async function unpackPackage(dir: string): Promise<string> {
  await runProgram('tar', ['-xf', await pack(dir)], { cwd: dir });
  await symlink(join(root, 'node_modules'), join(dir, 'node_modules'));
  return join(dir, 'package', 'bin', 'naru.mjs');
}

/** The milliseconds that one run takes. */
async function costOf(run: () => Promise<unknown>): Promise<Record<'wait' | 'cpu', number>> {
  const before = await childrenCpuSeconds();
  const waits: number[] = [];
  while (waits.length < RUNS) {
    const startedMs = performance.now();
    await run();
    waits.push(performance.now() - startedMs);
  }
  return { wait: median(waits), cpu: (((await childrenCpuSeconds()) - before) * 1000) / RUNS };
}

/** What a short command costs, from the start of its process to its exit. */
export const commandsBench: Bench = {
  names,
  usage: `usage: npm run bench -- commands [--quick] [--only NAME[,NAME…]]

Compares commands of the installed package with the nearest ones of kubectl 1.34 and etcdctl.
NAME: ${names.join(', ')}
--quick: one round instead of ${ROUNDS}.
`,
  sides: { ours: 'naru', theirs: 'kubectl or etcdctl' },
  async measure({ quick, only }, rows) {
    const kubectl = await ensureUpstreamKubectl();
    if (kubectl === undefined) throw new Error('the commands benchmark needs micromamba');
    const programs: Readonly<Record<string, string>> = { kubectl, etcdctl: await ensureEtcdctl() };
    await using stack = new AsyncDisposableStack();
    const dir = await mkdtemp(join(tmpdir(), 'naru-bench-commands-'));
    stack.defer(async () => await rm(dir, { recursive: true, force: true }));
    const naru = await unpackPackage(dir);
    await writeFile(join(dir, 'empty.mjs'), '');
    const etcd = stack.use(await startStoreCluster('etcd', 1));
    const cluster = stack.use(await ProcessCluster.start({ flags: ['--kv=1', '--apiservers=1', '--nodes=1'] }));
    await symlink(cluster.dataDir, join(dir, '.naru'));
    const env = {
      PATH: process.env['PATH'],
      HOME: dir,
      KUBECONFIG: cluster.kubeconfig,
      ETCDCTL_ENDPOINTS: etcd.urls.join(),
    };
    const run = async (program: string, args: readonly string[]): Promise<unknown> =>
      await runProgram(program, args, { cwd: dir, env });
    await run(kubectl, ['run', 'hello', '--image=naru.dev/hello']);
    await run(kubectl, ['wait', 'pod/hello', '--for=condition=Ready']);

    for (const [name, { ours, theirs }] of Object.entries(comparisons)) {
      if (!only.includes(name)) continue;
      const [program = '', ...args] = theirs.split(' ');
      const runs = {
        ours: async () => await run(process.execPath, [naru, ...ours.split(' ')]),
        theirs: async () => await run(programs[program] ?? program, args),
      };
      // Fills the caches of both.
      await Promise.all([runs.ours(), runs.theirs()]);
      const { wait = none, cpu = none } = await compareSides(
        quick ? 1 : ROUNDS,
        async (side) => await costOf(runs[side]),
      );
      const floor = await costOf(async () => await run(process.execPath, ['empty.mjs']));
      const title = name === 'tab' ? 'naru logs <Tab>' : `naru ${ours.split(' ', 1).join()}`;
      rows.push(
        { work: `${title}: wait`, unit: 'ms', ...wait, must: { kind: 'at most', ratio: 1 } },
        { work: `${title}: CPU`, unit: 'ms', ...cpu, must: { kind: 'at most', ratio: 0.5 } },
        { work: '  an empty Node process', unit: 'ms', ours: floor.cpu, theirs: cpu.theirs },
      );
    }
  },
};
