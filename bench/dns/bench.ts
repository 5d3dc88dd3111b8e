import { Resolver } from 'node:dns/promises';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { namespaces, services } from '@naru/api';
import { RestClient } from '@naru/client';
import { eventually, FakeApiServer, freePorts, runProgram } from '@naru/testkit';
import { componentCommand } from '../../packages/naru/src/host/processes/component-command.ts';
import { ensureDnsBench } from '../../scripts/programs.ts';
import type { Bench } from '../bench.ts';
import { compareSides, none, type Side } from '../compare.ts';
import { cpuSecondsOf } from '../process-figures.ts';
import { endProgram, startProgram } from '../program.ts';

const SERVICES = 1000;
/** Queries per second at which latency is measured: below saturation, where it would be that of the queue. */
const STEADY_RATE = 2000;

const records = Array.from({ length: SERVICES }, (_, i) => ({
  name: `web-${i}`,
  clusterIP: `127.96.${i >> 8}.${i & 0xff}`,
}));
const hostOf = (name: string): string => `${name}.default.svc.cluster.local`;

interface Server {
  readonly port: number;
  readonly pid: number | undefined;
}

/** Both servers with the same names; they end with the stack. */
async function startServers(stack: AsyncDisposableStack): Promise<Readonly<Record<Side, Server>>> {
  const server = await stack.use(new FakeApiServer()).start();
  await using client = new RestClient({ server });
  await client.create(namespaces, { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'default' } });
  for (const { name, clusterIP } of records)
    await client.create(services, {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name, namespace: 'default' },
      spec: { clusterIP },
    });
  const start = async (command: readonly [string, ...string[]]): Promise<Server> => {
    const [port = 0] = await freePorts(1);
    const program = startProgram([...command, `--port=${port}`]);
    stack.defer(async () => await endProgram(program, 'SIGKILL'));
    const resolver = new Resolver();
    resolver.setServers([`127.0.0.1:${port}`]);
    await eventually(async () => await resolver.resolve4(hostOf('web-0')));
    return { port, pid: program.child.pid };
  };
  const naru = (await componentCommand(console.error))('cluster-dns');
  const alone = ['--no-daemon', '--conf-file=/dev/null', '--no-resolv', '--no-hosts', '--bind-interfaces'];
  const hosts = records.map(({ name, clusterIP }) => `--host-record=${hostOf(name)},${clusterIP}`);
  return {
    ours: await start([...naru, `--master=${server}`, '--bind-address=127.0.0.1', '--healthz-bind-address=']),
    theirs: await start(['dnsmasq', ...alone, '--listen-address=127.0.0.1', `--cache-size=${10 * SERVICES}`, ...hosts]),
  };
}

async function load(
  { port, pid }: Server,
  queries: string,
  seconds: number,
): Promise<Readonly<Record<string, number>>> {
  const dnsperf = async (...more: readonly string[]): Promise<string> => {
    const { stdout } = await runProgram('dnsperf', [
      '-s',
      '127.0.0.1',
      '-p',
      `${port}`,
      '-d',
      queries,
      '-l',
      `${seconds}`,
      ...more,
    ]);
    if (!/NOERROR \d+ \(100\.00%\)/u.test(stdout)) throw new Error(`dnsperf: ${stdout.slice(-1000)}`);
    return stdout;
  };
  const cpuBefore = await cpuSecondsOf(pid);
  const report = await dnsperf();
  const cpuSeconds = (await cpuSecondsOf(pid)) - cpuBefore;
  const perSecond = Number(/Queries per second:\s+([\d.]+)/u.exec(report)?.[1]);
  const cpuUs = (cpuSeconds * 1e6) / Number(/Queries completed:\s+(\d+)/u.exec(report)?.[1]);
  const answers = (await dnsperf('-v', '-Q', `${STEADY_RATE}`)).matchAll(/^> NOERROR .* ([\d.]+)$/gmu);
  const latencies = Array.from(answers, ([, each]) => Number(each) * 1000).toSorted((a, b) => a - b);
  return { perSecond, cpuUs, p99Ms: latencies[Math.floor(latencies.length * 0.99)] ?? Number.NaN };
}

/** The cluster's DNS beside dnsmasq on this machine. */
export const dnsBench: Bench = {
  names: ['udp'],
  usage: `usage: npm run bench -- dns [--quick]\n\nCompares cluster-dns with dnsmasq on the same records, using dnsperf.\n`,
  sides: { ours: 'naru', theirs: 'dnsmasq' },
  async measure({ quick }, rows) {
    await ensureDnsBench();
    const [seconds, rounds] = quick ? [1, 1] : [3, 3];
    await using stack = new AsyncDisposableStack();
    const dir = await mkdtemp(join(tmpdir(), 'naru-bench-'));
    stack.defer(async () => await rm(dir, { recursive: true, force: true }));
    const queries = join(dir, 'queries');
    await writeFile(queries, records.map(({ name }) => `${hostOf(name)} A\n`).join(''));
    const servers = await startServers(stack);
    // The first queries compile code.
    await load(servers.ours, queries, seconds);
    const figures = await compareSides(rounds, async (side) => await load(servers[side], queries, seconds));
    rows.push(
      {
        work: 'A queries over UDP',
        unit: '/s',
        ...(figures['perSecond'] ?? none),
        must: { kind: 'at least', ratio: 0.8 },
      },
      { work: '  CPU per query', unit: 'µs', ...(figures['cpuUs'] ?? none) },
      {
        work: `latency p99 at ${STEADY_RATE}/s`,
        unit: 'ms',
        ...(figures['p99Ms'] ?? none),
        must: { kind: 'below', bound: 1 },
      },
    );
  },
};
