import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ensureHaproxy, ensureNginx, ensureWrk } from '../../scripts/programs.ts';
import { compareSides, none } from '../compare.ts';
import { print } from '../machine.ts';
import { benchOptions } from '../options.ts';
import { cpuSecondsOf, residentMiBOf } from '../process-figures.ts';
import { printTable } from '../row.ts';
import { wrk } from '../wrk.ts';
import { startProxies, type RunningProxy } from './proxies.ts';

const CONNECTIONS = 64;
const names = ['nginx', 'haproxy'] as const;

const usage = `usage: npm run bench -- ingress [--quick] [--only NAME[,NAME…]]

Compares naru's ingress with other reverse proxies: one process each, the same backend and the same load.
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
  const options = benchOptions(args, { names, usage });
  if (options === undefined) return;
  await Promise.all([ensureWrk(), ensureNginx(), ensureHaproxy()]);
  const [seconds, rounds] = options.quick ? [2, 1] : [5, 3];
  await using stack = new AsyncDisposableStack();
  const folder = await mkdtemp(join(tmpdir(), 'naru-bench-'));
  stack.defer(async () => await rm(folder, { recursive: true, force: true }));
  const proxies = await startProxies(stack, folder);
  // The first requests compile code.
  await measure(proxies.naru, seconds);
  for (const name of names.filter((each) => options.only.includes(each))) {
    print(`measuring ${name}`);
    const sides = { ours: proxies.naru, theirs: proxies[name] };
    const figures = await compareSides(rounds, async (side) => await measure(sides[side], seconds));
    const row = (work: string, unit: string, key: string) => ({ work, unit, ...(figures[key] ?? none) });
    printTable(
      [
        { ...row(`GET 1 KiB, ${CONNECTIONS} connections`, '/s', 'perSecond'), aim: { kind: 'at least', ratio: 0.5 } },
        row('latency p50', 'ms', 'p50Ms'),
        row('latency p99', 'ms', 'p99Ms'),
        row('proxy CPU', 'µs/op', 'cpu'),
        row('resident memory', 'MiB', 'memory'),
      ],
      { ours: 'naru', theirs: name },
    );
  }
}
