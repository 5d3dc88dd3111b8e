import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { stripTypeScriptTypes } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { bundleOf, makeBundles } from '@naru/bundler';
import { withoutUpstream } from '../../test/interop/upstream-programs.ts';
import { ApiSystem } from '../apiserver/api-system.ts';
import type { Bench } from '../bench.ts';
import { compareSides, none } from '../compare.ts';
import { median, print } from '../machine.ts';
import type { BenchOptions } from '../options.ts';
import type { Row, Target } from '../row.ts';
import { measureBugs, measurePlan } from './explore.ts';
import type { Figures } from './test-process.ts';

const root = join(import.meta.dirname, '..', '..');
const names = ['start', 'nodes', 'restore', 'day', 'idle', 'explore', 'explore-bugs', 'explore-go', 'explore-go-bugs'];
const MANY_NODES = 1000;

const usage = `usage: npm run bench -- testing [--quick] [--only NAME[,NAME…]] [--commit COMMIT]

Measures startCluster(), and compares its start with that of etcd and kube-apiserver 1.34.
NAME: ${names.join(', ')}
--quick: one round, and only the first trials of a plan; the figures vary more.
--commit: also runs the explore measurements on this commit, or on the installed checkout in this directory.
`;

const below = (bound: number): Target => ({ kind: 'below', bound });
const atMost = (ratio: number): Target => ({ kind: 'at most', ratio });

/** Runs the test process in `dir`, with `cacheDir` as its home, cache and temporary directory. */
async function run(dir: string, cacheDir: string, measurement: string, nodes = 2): Promise<Figures> {
  const entry = pathToFileURL(bundleOf(root, 'index')).href;
  const args = [join(dir, 'test-process.mjs'), entry, measurement, String(nodes)];
  const env = { HOME: cacheDir, TMPDIR: cacheDir };
  const { stdout } = await promisify(execFile)(process.execPath, args, { env });
  return JSON.parse(stdout) as Figures;
}

/** Starts etcd and then kube-apiserver, as envtest does. */
async function startUpstream(): Promise<Figures> {
  await using system = await ApiSystem.prepare('theirs');
  const start = system.storeStartMs + (await system.startApiserver());
  return { warm: start, cold: start, resident: (await system.residentMiB()) + (await system.storeResidentMiB()) };
}

async function measureStart(dir: string, rounds: number): Promise<readonly Row[]> {
  if (withoutUpstream !== false) throw new Error(withoutUpstream);
  // Read upstream's programs into the page cache, too.
  await startUpstream();
  const {
    warm = none,
    cold = none,
    resident = none,
  } = await compareSides(rounds, async (side) => {
    if (side === 'theirs') return await startUpstream();
    const cacheDir = await mkdtemp(join(dir, 'home-'));
    const [first, second] = [await run(dir, cacheDir, 'start'), await run(dir, cacheDir, 'start')];
    return {
      cold: first['start'] ?? Number.NaN,
      warm: second['start'] ?? Number.NaN,
      resident: second['resident'] ?? Number.NaN,
    };
  });
  return [
    { work: 'start until two nodes are Ready, warm', unit: 'ms', ...warm, must: atMost(0.2) },
    { work: 'the same with empty caches', unit: 'ms', ...cold, must: atMost(0.7), aim: atMost(0.4) },
    { work: 'resident memory', unit: 'MiB', ...resident, must: below(170), aim: below(120) },
  ];
}

/** The median of each figure over new processes. */
async function medians(dir: string, measurement: string, rounds: number): Promise<(name: string) => number> {
  const results: Figures[] = [];
  for (let round = 0; round < rounds; round++) results.push(await run(dir, dir, measurement));
  return (name) => median(results.map((each) => each[name] ?? Number.NaN));
}

type Measurement = (dir: string, rounds: number, options: BenchOptions) => Promise<readonly Row[]>;

const measurements: Readonly<Record<string, Measurement>> = {
  start: measureStart,
  async nodes(dir, rounds) {
    // Fills the code cache.
    await run(dir, dir, 'start');
    const {
      start = none,
      settled = none,
      resident = none,
    } = await compareSides(rounds, async (side) => await run(dir, dir, 'start', side === 'ours' ? MANY_NODES : 2));
    const work = `start of ${MANY_NODES.toLocaleString('en')} nodes, to that of 2`;
    return [
      { work, unit: 'x', ours: start.ours / start.theirs, must: below(4) },
      { work: '  until all are Ready', unit: 'ms', ours: start.ours },
      { work: '  until the cluster has settled', unit: 'ms', ours: settled.ours },
      { work: '  resident memory', unit: 'MiB', ours: resident.ours },
    ];
  },
  async restore(dir, rounds) {
    const of = await medians(dir, 'restore', rounds);
    return [
      { work: 'restore of 75 changed objects', unit: 'ms', ours: of('median'), must: below(300), aim: below(100) },
      { work: '  the first in a process', unit: 'ms', ours: of('first') },
    ];
  },
  async day(dir, rounds) {
    const ours = (await medians(dir, 'day', rounds))('day');
    return [{ work: 'a virtual day with an hourly CronJob', unit: 'ms', ours, must: below(5000), aim: below(1000) }];
  },
  async idle(dir, rounds) {
    const of = await medians(dir, 'idle', rounds);
    return [
      { work: 'an advance of 30 idle days', unit: 'ms', ours: of('median') },
      { work: '  the first after a rollout', unit: 'ms', ours: of('first') },
    ];
  },
  explore: async (dir, _, options) => await measurePlan('example', dir, options),
  'explore-bugs': async (dir, _, options) => await measureBugs('example', dir, options),
  'explore-go': async (dir, _, options) => await measurePlan('database', dir, options),
  'explore-go-bugs': async (dir, _, options) => await measureBugs('database', dir, options),
};

/** `startCluster()` from the package's bundles, in a new process for each round. */
export const testingBench: Bench = {
  names,
  usage,
  takesCommit: true,
  sides: { ours: 'naru', theirs: 'envtest or other commit' },
  async measure(options, rows) {
    const { quick, only } = options;
    await makeBundles(root);
    const dir = await mkdtemp(join(tmpdir(), 'naru-bench-testing-'));
    try {
      const source = await readFile(join(import.meta.dirname, 'test-process.ts'), 'utf8');
      await writeFile(join(dir, 'test-process.mjs'), stripTypeScriptTypes(source));
      for (const [name, measure] of Object.entries(measurements)) {
        if (!only.includes(name)) continue;
        print(`measuring ${name}`);
        rows.push(...(await measure(dir, quick ? 1 : 5, options)));
      }
    } finally {
      await rm(dir, { recursive: true, force: true });
    }
  },
};
