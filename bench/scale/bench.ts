import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { withoutUpstream } from '../../test/interop/upstream-programs.ts';
import type { Side } from '../compare.ts';
import { startControlPlane } from '../control-plane/control-plane.ts';
import { ResultTable, type Row, type Target } from '../row.ts';
import { components, HOLLOW_NODES, Run, sideNames, timedPhases, type FigureName } from './run.ts';
import { PODS_PER_NODE } from './workloads.ts';

const usage = `usage: npm run bench -- scale [--quick] [--nodes COUNT[,COUNT…]] [--side naru|kubernetes] [--timeout SECONDS] [--verbose]
  [--profile DIRECTORY]

Creates, scales, rolls and deletes ${PODS_PER_NODE} pods per hollow node, on naru's control plane and on that of Kubernetes 1.34.
--nodes: the cluster sizes; default: 100,1000.
--quick: 10 and 20 nodes, and a fifth of the single pods.
--side: runs only that side.
--timeout: after how long a phase fails; default: 3600.
--verbose: also prints the process IDs, each single pod's startup time, and the requests and watch events per pod.
--profile: writes CPU profiles of naru's processes, named by process ID, to the directory.
`;

/** The runs at one cluster size. */
interface Size {
  readonly nodes: number;
  readonly runs: Partial<Record<Side, Run>>;
}

const below = (bound: number): Target => ({ kind: 'below', bound });
const atMost = (ratio: number): Target => ({ kind: 'at most', ratio });
const phaseSeconds = timedPhases.map((phase) => `seconds: ${phase}` as const);
const cpuSeconds = components.map((name) => `CPU seconds: ${name}` as const);
const peaksMiB = components.map((name) => `peak MiB: ${name}` as const);

/** NaN if one of the figures is missing. */
function sumOf(run: Run | undefined, names: readonly FigureName[]): number {
  return names.reduce((sum, name) => sum + (run?.figures.get(name) ?? Number.NaN), 0);
}

/** NaN for a failed run, which has done only part of the work. */
function perPod({ nodes, runs }: Size, side: Side, names: readonly FigureName[]): number {
  return runs[side]?.failure === undefined ? sumOf(runs[side], names) / (nodes * PODS_PER_NODE) : Number.NaN;
}

function rowOf(work: string, unit: string, figureOf: (side: Side) => number, must?: Target): Row {
  const [ours, theirs] = [figureOf('ours'), figureOf('theirs')];
  // A target is neither met nor missed without its figures.
  const isJudged = must !== undefined && !Number.isNaN(must.kind === 'below' ? ours : ours + theirs);
  return { work, unit, ours, theirs, ...(isJudged ? { must } : {}) };
}

function rowsOf(size: Size): readonly Row[] {
  const { nodes, runs } = size;
  const row = (work: string, unit: string, names: readonly FigureName[], must?: Target): Row =>
    rowOf(work, unit, (side) => sumOf(runs[side], names), must);
  const details = (figure: 'CPU seconds' | 'peak MiB', unit: string): readonly Row[] => [
    ...components.map((name) => row(`  ${name}`, unit, [`${figure}: ${name}`])),
    row(`  ${HOLLOW_NODES}, not counted`, unit, [`${figure}: ${HOLLOW_NODES}`]),
  ];
  // The CPU time and memory of a failed run cover only part of the work.
  const isComplete = Object.values(runs).every(({ failure }) => failure === undefined);
  const partial = isComplete ? '' : ', until the failure';
  const isAlone = runs.theirs === undefined;
  const memoryTarget = isAlone ? below(12 * 1024) : atMost(0.25);
  const title = `${nodes.toLocaleString('en')} nodes`;
  return [
    ...Object.values(runs).flatMap(({ failure }) =>
      failure === undefined ? [] : [rowOf(failure, '', () => Number.NaN)],
    ),
    row(`${title}, ${(nodes * PODS_PER_NODE).toLocaleString('en')} pods: time`, 's', phaseSeconds, atMost(0.4)),
    ...timedPhases.map((phase) => row(`  ${phase}`, 's', [`seconds: ${phase}`])),
    row(`${title}: CPU${partial}`, 's', cpuSeconds),
    ...details('CPU seconds', 's'),
    rowOf(`${title}: CPU per pod`, 'ms', (side) => perPod(size, side, cpuSeconds) * 1000),
    rowOf('  write requests', 'per pod', (side) => perPod(size, side, ['write requests'])),
    row(`${title}: Events written`, 'writes', ['Events'], { kind: 'at least', ratio: 1 }),
    row(`${title}: peak memory${partial}`, 'MiB', peaksMiB, isComplete ? memoryTarget : undefined),
    ...details('peak MiB', 'MiB'),
    ...(['writes', 'reads'] as const).flatMap((kind) => [
      row(`${title}: p99 of ${kind === 'reads' ? 'single reads' : kind}`, 'ms', [`probe p99 ms: ${kind}`], below(1000)),
      row("  all clients, bucket of the server's histogram", 'ms', [`server p99 ms: ${kind}`], below(1000)),
    ]),
    row(`${title}: failed probes`, 'requests', ['failed probes']),
    row(`${title}: p99 of pod startup`, 'ms', ['startup p99 ms'], isAlone ? below(5000) : atMost(1)),
    row('  median', 'ms', ['startup p50 ms']),
    row(`${title}: write outage after kill -9 of the store leader`, 'ms', ['outage ms']),
  ];
}

function growthRows([first, ...others]: readonly Size[]): readonly Row[] {
  const last = others.at(-1);
  if (first === undefined || last === undefined) return [];
  const growth = (names: readonly FigureName[]) => (side: Side) =>
    perPod(last, side, names) / perPod(first, side, names);
  const work = `cost per pod at ${last.nodes.toLocaleString('en')} nodes, to that at ${first.nodes.toLocaleString('en')}`;
  return [
    rowOf(work, 'x', growth(cpuSeconds), below(1.2)),
    rowOf('  in time instead of CPU', 'x', growth(phaseSeconds)),
  ];
}

function positiveInteger(flag: string, text: string): number {
  if (!/^[1-9]\d*$/u.test(text)) throw new Error(`${flag} ${text}: not a positive integer\n${usage}`);
  return Number(text);
}

/** A load in the manner of ClusterLoader2's load test. */
export async function benchScale(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      quick: { type: 'boolean', default: false },
      nodes: { type: 'string' },
      side: { type: 'string' },
      timeout: { type: 'string', default: '3600' },
      verbose: { type: 'boolean', default: false },
      profile: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return void process.stdout.write(usage);
  const { quick, verbose, nodes: counts = quick ? '10,20' : '100,1000', side: only } = values;
  const sizes = counts.split(',').map((count): Size => ({ nodes: positiveInteger('--nodes', count), runs: {} }));
  const phaseTimeoutSeconds = positiveInteger('--timeout', values.timeout);
  const sides = (['ours', 'theirs'] as const).filter(
    (side) => only === undefined || only === sideNames[side].toLowerCase(),
  );
  if (sides.length === 0) throw new Error(`--side ${only}: unknown side\n${usage}`);
  if (sides.includes('theirs') && withoutUpstream !== false) throw new Error(withoutUpstream);
  // Fills the code cache.
  await (await startControlPlane('ours'))[Symbol.asyncDispose]();
  if (values.profile !== undefined)
    process.env['NODE_OPTIONS'] = `--cpu-prof --cpu-prof-dir=${JSON.stringify(resolve(values.profile))}`;
  using table = new ResultTable(sideNames);
  for (const size of sizes) {
    const { nodes, runs } = size;
    for (const side of sides) {
      const run = new Run({ side, nodes, singlePods: quick ? 40 : 200, phaseTimeoutSeconds, verbose });
      runs[side] = run;
      await run.measure();
    }
    table.push(...rowsOf(size));
  }
  table.push(...growthRows(sizes));
}
