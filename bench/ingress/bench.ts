import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ensureWrk } from '../../scripts/programs.ts';
import { compareSides, none } from '../compare.ts';
import { print } from '../machine.ts';
import { benchOptions } from '../options.ts';
import { cpuSecondsOf, residentMiBOf } from '../process-figures.ts';
import { printTable } from '../row.ts';
import { wrk } from '../wrk.ts';
import { startProxies, type RunningProxy } from './proxies.ts';

const CONNECTIONS = 64;
const names = ['nginx', 'haproxy', 'commit'] as const;

const usage = `usage: npm run bench -- ingress [--quick] [--only NAME[,NAME…]] [--commit COMMIT]

Compares naru's ingress with other reverse proxies: one process each, the same backend and the same load.
--commit adds the ingress of another commit, which is built in .cache/commits.
NAME: ${names.join(', ')}
`;

async function measure({ url, pid }: RunningProxy, seconds: number): Promise<Readonly<Record<string, number>>> {
  const before = await cpuSecondsOf(pid);
  const script = join(import.meta.dirname, 'get.lua');
  const { perSecond, p50Ms, p99Ms } = await wrk({ url, script, connections: CONNECTIONS, seconds });
  const cpu = ((await cpuSecondsOf(pid)) - before) * 1e6;
  return { perSecond, p50Ms, p99Ms, cpu: cpu / (perSecond * seconds), memory: await residentMiBOf(pid) };
}

/** Prints the figures of naru's ingress beside those of the proxies that people use in its place. */
export async function benchIngress(args: readonly string[]): Promise<void> {
  const options = benchOptions(args, { names, usage, takesCommit: true });
  if (options === undefined) return;
  const { commit, only } = options;
  if (commit === undefined && only.join() === 'commit') throw new Error(`--only commit requires --commit\n${usage}`);
  await ensureWrk();
  const [seconds, rounds] = options.quick ? [2, 1] : [5, 3];
  await using stack = new AsyncDisposableStack();
  const dir = await mkdtemp(join(tmpdir(), 'naru-bench-'));
  stack.defer(async () => await rm(dir, { recursive: true, force: true }));
  const proxies = await startProxies(stack, dir, commit);
  // The first requests compile code.
  await measure(proxies.naru, seconds);
  for (const name of names.filter((each) => only.includes(each))) {
    const isCommit = name === 'commit';
    const [title, theirs] = isCommit ? [commit ?? '', proxies.earlier] : [name, proxies[name]];
    if (theirs === undefined) continue;
    print(`measuring ${title}`);
    if (isCommit) await measure(theirs, seconds);
    const sides = { ours: proxies.naru, theirs };
    const figures = await compareSides(rounds, async (side) => await measure(sides[side], seconds));
    const row = (work: string, unit: string, key: string) => ({ work, unit, ...(figures[key] ?? none) });
    printTable(
      [
        {
          ...row(`GET 1 KiB, ${CONNECTIONS} connections`, '/s', 'perSecond'),
          ...(isCommit ? { must: { kind: 'at least', ratio: 0.9 } } : { aim: { kind: 'at least', ratio: 0.5 } }),
        },
        row('latency p50', 'ms', 'p50Ms'),
        row('latency p99', 'ms', 'p99Ms'),
        row('proxy CPU', 'µs/op', 'cpu'),
        row('resident memory', 'MiB', 'memory'),
      ],
      { ours: 'naru', theirs: title },
    );
  }
}
