import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nativeProxies, type NativeProxyName } from '@naru/node';
import { componentCommand } from '../../packages/naru/src/host/processes/component-command.ts';
import { ensureH2load, ensureWrk } from '../../scripts/programs.ts';
import type { Bench } from '../bench.ts';
import { none } from '../compare.ts';
import { commandAtCommit } from '../command-at-commit.ts';
import { h2load } from '../h2load.ts';
import { print } from '../machine.ts';
import { benchOptions } from '../options.ts';
import { cpuSecondsOf, proportionalMiBOf } from '../process-figures.ts';
import { ResultTable, type Row } from '../row.ts';
import { wrk } from '../wrk.ts';
import { slowestEndpointChangeMs } from './endpoint-change.ts';
import {
  HOST,
  leaveProxyCpu,
  programOf,
  startApi,
  startBackend,
  startByHand,
  startIngress,
  type RunningProxy,
} from './proxies.ts';

const CONNECTIONS = 64;
const INGRESSES = 1000;
const SECONDS = 3;
const THROUGHPUT = { kind: 'at least', ratio: 0.8 } as const;
const names = [...nativeProxies, 'commit'] as const;

const usage = `usage: npm run bench -- ingress [--quick] [--only NAME[,NAME…]] [--commit COMMIT]

Compares naru's ingress, alone and with nginx or HAProxy in front, with that proxy configured by hand: one worker each, the same
backend and the same load. --commit compares the built-in proxy with that of another commit, which is built in .cache/commits.
NAME: ${names.join(', ')}
`;

/** The sum of a figure over a process and its descendants. */
async function total(pid: number, figureOf: (pid: number) => Promise<number>): Promise<number> {
  const children = (await readFile(`/proc/${pid}/task/${pid}/children`, 'utf8').catch(() => '')).match(/\d+/gu) ?? [];
  const figures = await Promise.all([
    figureOf(pid),
    ...children.map(async (each) => await total(Number(each), figureOf)),
  ]);
  return figures.reduce((sum, each) => sum + (each || 0), 0);
}

/** Adds the proxy's CPU time per request, in microseconds, to the figures of a load. */
async function withCpu<T extends { readonly perSecond: number }>(pid: number, load: () => Promise<T>) {
  const before = await total(pid, cpuSecondsOf);
  const figures = await load();
  return { ...figures, cpu: (((await total(pid, cpuSecondsOf)) - before) * 1e6) / (figures.perSecond * SECONDS) };
}

async function measure({ url, pid }: RunningProxy, lua = 'get.lua') {
  const script = join(import.meta.dirname, lua);
  const load = async () => await wrk({ url, script, connections: CONNECTIONS, seconds: SECONDS });
  const { perSecond, p50Ms, p99Ms, cpu } = await withCpu(pid, load);
  return { perSecond, p50Ms, p99Ms, cpu, memory: await total(pid, proportionalMiBOf) };
}

type Figures = Awaited<ReturnType<typeof measure>>;
type Load = (proxy: RunningProxy) => Promise<Partial<Figures>>;

const inHttp2 =
  (bodyFile?: string): Load =>
  async ({ httpsUrl: url, pid }) =>
    await withCpu(pid, async () => ({
      perSecond: await h2load({ url, host: HOST, bodyFile, connections: CONNECTIONS, seconds: SECONDS }),
    }));

/** The loads besides GET in HTTP/1.1. */
function otherLoads(bodyFile: string): Readonly<Record<string, Load>> {
  return {
    'POST 1 KiB': async (proxy) => await measure(proxy, 'post.lua'),
    'GET in HTTP/2': inHttp2(),
    'POST in HTTP/2': inHttp2(bodyFile),
  };
}

type Compared = (work: string, unit?: string, key?: keyof Figures) => Row;

/**
 * Loads two proxies at the same time, while they share one CPU equally. In alternating rounds, a virtual machine's speed varies
 * by more than they differ. The first round compiles code, and each figure is from the round with the median ratio.
 */
async function sideBySide(
  ours: RunningProxy,
  theirs: RunningProxy,
  rounds: number,
  load: Load = measure,
): Promise<Compared> {
  const results: (readonly [Partial<Figures>, Partial<Figures>])[] = [];
  for (let round = 0; round <= rounds; round++) results.push(await Promise.all([load(ours), load(theirs)]));
  return (work, unit = '/s', key = 'perSecond') => {
    const pairs = results.slice(1).map(([a, b]) => ({ ours: a[key] ?? NaN, theirs: b[key] ?? NaN }));
    return { work, unit, ...(pairs.sort((a, b) => a.ours / a.theirs - b.ours / b.theirs)[rounds >> 1] ?? none) };
  };
}

const rowsOf = (row: Compared, ratioMin: number): readonly Row[] => [
  { ...row(`GET 1 KiB, ${CONNECTIONS} connections`), must: { kind: 'at least', ratio: ratioMin } },
  row('latency p50', 'ms', 'p50Ms'),
  { ...row('latency p99', 'ms', 'p99Ms'), must: { kind: 'at most', ratio: 1.2 } },
  row('CPU', 'µs/op', 'cpu'),
  row('memory, with the controller', 'MiB', 'memory'),
];

/** Starts the backend and an API server with its Ingress. `ingress` is the command that serves it. */
async function prepare(stack: AsyncDisposableStack) {
  await ensureH2load();
  const dir = await mkdtemp(join(tmpdir(), 'naru-bench-'));
  stack.defer(async () => await rm(dir, { recursive: true, force: true }));
  const program = (await componentCommand(console.error))('ingress');
  await leaveProxyCpu(stack);
  const backend = await startBackend(stack, dir);
  const flags = [`--master=${(await startApi(stack, backend, 1)).server}`, '--access-log=false'];
  return { dir, backend, flags, ingress: [...program, ...flags] as const };
}

const proxyFlags = async (name: NativeProxyName): Promise<readonly string[]> => [
  `--proxy=${name}`,
  `--proxy-program=${await programOf(name)}`,
  '--proxy-workers=1',
];

/** One row of `benchIngress`, for the benchmarks that have rows of several components. */
export const nginxHttp2Bench: Bench = {
  names: ['nginx-http2'],
  usage: 'Compares a GET in HTTP/2 through naru with nginx, and through nginx configured by hand.\n',
  sides: { ours: 'naru + nginx', theirs: 'by hand' },
  async measure({ quick }, rows) {
    await using stack = new AsyncDisposableStack();
    const { dir, backend, ingress } = await prepare(stack);
    const native = await startIngress(stack, [...ingress, ...(await proxyFlags('nginx'))]);
    const byHand = await startByHand(stack, 'nginx', { dir, backend, isMinimal: false });
    const row = await sideBySide(native, byHand, quick ? 1 : 5, inHttp2());
    rows.push({ ...row('GET in HTTP/2 through nginx'), must: THROUGHPUT }, row('  CPU', 'µs/op', 'cpu'));
  },
};

/** Prints the figures of naru's ingress beside those of the proxies that people use in its place. */
export async function benchIngress(args: readonly string[]): Promise<void> {
  const options = benchOptions(args, { names, usage, takesCommit: true });
  if (options === undefined) return;
  const { commit, only } = options;
  if (commit === undefined && only.join() === 'commit') throw new Error(`--only commit requires --commit\n${usage}`);
  await ensureWrk();
  const rounds = options.quick ? 1 : 9;
  await using shared = new AsyncDisposableStack();
  const { dir, backend, flags, ingress } = await prepare(shared);
  const bodyFile = join(dir, 'body');
  await writeFile(bodyFile, 'x'.repeat(1024));
  const builtIn = await startIngress(shared, ingress);
  for (const name of nativeProxies.filter((each) => only.includes(each))) {
    print(`measuring ${name}`);
    await using stack = new AsyncDisposableStack();
    const command = [...ingress, ...(await proxyFlags(name))] as const;
    const native = await startIngress(stack, command);
    const logging = await startIngress(stack, [
      'sh',
      '-c',
      'exec "$@" > /dev/null 2>&1',
      'sh',
      ...command,
      '--access-log=true',
    ]);
    const byHand = await startByHand(stack, name, { dir, backend, isMinimal: false });
    const minimal = await startByHand(stack, name, { dir, backend, isMinimal: true });
    const rate = async (work: string, ours: RunningProxy, theirs = byHand, load?: Load): Promise<Row> =>
      (await sideBySide(ours, theirs, Math.min(rounds, 3), load))(work);
    using table = new ResultTable({ ours: `naru + ${name}`, theirs: 'by hand' });
    table.push(...rowsOf(await sideBySide(native, byHand, rounds), THROUGHPUT.ratio));
    for (const [work, load] of Object.entries(otherLoads(bodyFile))) {
      const row = (await sideBySide(native, byHand, Math.min(rounds, 5), load))(work);
      // HAProxy needs a connection for each write; see decision 0010.
      table.push(name === 'haproxy' && work.startsWith('POST') ? row : { ...row, must: THROUGHPUT });
    }
    table.push(await rate('GET, against a minimal configuration', native, minimal));
    table.push(await rate('GET in HTTP/2, against a minimal configuration', native, minimal, inHttp2()));
    table.push(await rate("GET, with naru's access log", logging));
    table.push(await rate('GET, with the built-in proxy alone', builtIn));
    const { server, client } = await startApi(stack, backend, INGRESSES);
    const large = await startIngress(stack, [...command, `--master=${server}`]);
    table.push(await rate(`GET, with ${INGRESSES} Ingresses`, large));
    table.push({
      work: `slowest endpoint change, ${INGRESSES} Ingresses`,
      unit: 'ms',
      ours: await slowestEndpointChangeMs(client, large),
      must: { kind: 'below', bound: 1000 },
    });
    table.push({
      work: `memory, ${INGRESSES} Ingresses`,
      unit: 'MiB',
      ours: await total(large.pid, proportionalMiBOf),
    });
  }
  if (commit === undefined || !only.includes('commit')) return;
  print(`measuring ${commit}`);
  const earlier = await startIngress(shared, [...(await commandAtCommit(commit, 'ingress')), ...flags]);
  using table = new ResultTable({ ours: 'naru', theirs: commit });
  table.push(...rowsOf(await sideBySide(builtIn, earlier, rounds), 0.9));
}
