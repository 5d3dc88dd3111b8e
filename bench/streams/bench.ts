import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ensureBenchEtcd, ensureContainerd, ensureUpstreamKubectl } from '../../scripts/programs.ts';
import { Machines } from '../../test/containers/machines.ts';
import { withoutUpstream } from '../../test/interop/upstream-programs.ts';
import type { Bench } from '../bench.ts';
import type { Pair } from '../compare.ts';
import { print } from '../machine.ts';
import type { Cost, SideFigures, SideRequest } from './side-process.ts';
import { streamWork } from './stream-work.ts';

const MACHINE = 'node';
const ROUNDS = 3;
const names = Object.keys(streamWork);

async function measureSide(request: Omit<SideRequest, 'address'>): Promise<SideFigures> {
  print(`measuring streams (${request.side})`);
  await using stack = new AsyncDisposableStack();
  const dir = await mkdtemp(join(tmpdir(), 'naru-bench-streams-'));
  stack.defer(async () => await rm(dir, { recursive: true, force: true }));
  const machines = stack.use(await Machines.start(dir, [MACHINE]));
  await machines.boot(MACHINE);
  await machines.overlaySystem(MACHINE);
  const argument = JSON.stringify({ ...request, address: machines.addressOf(MACHINE) } satisfies SideRequest);
  const command = [process.execPath, join(import.meta.dirname, 'side-process.ts'), argument];
  return JSON.parse(await machines.within(MACHINE, 'env', `TMPDIR=${dir}`, ...command)) as SideFigures;
}

/** What kubectl's streams cost an API server and a kubelet. */
export const streamsBench: Bench = {
  names,
  usage: `usage: npm run bench -- streams [--quick] [--only NAME[,NAME…]]

Compares naru's API server and kubelet with kube-apiserver and kubelet 1.34, on containerd. Needs root.
NAME: ${names.join(', ')}
--quick: one round instead of ${ROUNDS}.
`,
  sides: { ours: 'naru', theirs: 'Kubernetes' },
  async measure({ quick, only }, rows) {
    const programs = withoutUpstream === false ? await ensureContainerd() : undefined;
    const kubectl = await ensureUpstreamKubectl();
    if (programs === undefined || kubectl === undefined)
      throw new Error('the streams benchmark needs root, containerd and micromamba');
    // The machines cannot download it.
    await ensureBenchEtcd();
    const request = { names: only, rounds: quick ? 1 : ROUNDS, busybox: programs.busybox, kubectl };
    const ours = await measureSide({ ...request, side: 'ours' });
    const theirs = await measureSide({ ...request, side: 'theirs' });
    for (const [title, ourCost] of Object.entries(ours)) {
      const theirCost = theirs[title];
      const pair = (figure: (cost: Cost) => number): Pair & { readonly unit: string } => ({
        unit: 'ms',
        ours: figure(ourCost),
        theirs: theirCost === undefined ? Number.NaN : figure(theirCost),
      });
      rows.push(
        { work: `${title}: wait`, ...pair(({ wait }) => wait), must: { kind: 'at most', ratio: 1 } },
        {
          work: `${title}: CPU`,
          ...pair(({ apiserver, kubelet }) => apiserver + kubelet),
          must: { kind: 'at most', ratio: 0.5 },
        },
        { work: '  API server', ...pair(({ apiserver }) => apiserver) },
        { work: '  kubelet', ...pair(({ kubelet }) => kubelet) },
      );
    }
  },
};
