import { setTimeout as delay } from 'node:timers/promises';
import { ensureWrk } from '../../scripts/programs.ts';
import { withoutUpstream } from '../../test/interop/upstream-programs.ts';
import { compareSides, none, type Figures } from '../compare.ts';
import type { Bench } from '../bench.ts';
import { print } from '../machine.ts';
import type { Row, RowSink } from '../row.ts';
import { ApiSystem } from './api-system.ts';
import { compareServers, serverNames } from './compare-servers.ts';
import { measureProtocols } from './go-protocols.ts';
import { measureGreedyLists } from './greedy-lists.ts';
import {
  configMapCreates,
  createPods,
  load,
  measureScaling,
  podCreates,
  podLoads,
  PODS,
  throughput,
  warmUp,
  writeLoads,
  type Effort,
  type Systems,
} from './loads.ts';
import { measureYamlLists } from './yaml-list.ts';

const full: Effort = { seconds: 5, rounds: 3, starts: 3, listSeconds: 10, watchSeconds: 2, settleMs: 10_000 };
const quick: Effort = { seconds: 2, rounds: 1, starts: 1, listSeconds: 5, watchSeconds: 2, settleMs: 2000 };
export const efforts = { full, quick };

const LISTS = 10;
const COLD_SECONDS = 10;

const names: readonly string[] = [
  'start',
  'cold',
  'yaml',
  'greedy',
  ...Object.keys(writeLoads),
  'memory',
  ...Object.keys(podLoads),
  'scaling',
  'protocols',
] as const;

const usage = `usage: npm run bench -- apiserver [--quick] [--only NAME[,NAME…]]

Compares naru's API server (on one kv-raft member) with kube-apiserver 1.34 (on one etcd member) under the same load.
NAME: ${names.join(', ')}
--quick: fewer and shorter rounds; the figures vary more.
`;

/** A program's code is compiled when it is built; ours when it first runs. */
async function writeCompileCache(): Promise<void> {
  await using system = await ApiSystem.start('ours');
  await system.call('GET', '/api/v1/pods');
}

/** From the start of the process until /readyz is ok, on an empty store and on one that another apiserver has filled. */
async function measureStart(effort: Effort): Promise<readonly Row[]> {
  const figures = await compareServers(effort.starts, async (side) => {
    await using system = await ApiSystem.prepare(side);
    const first = await system.startApiserver();
    await system.stopApiserver();
    return { first, again: await system.startApiserver() };
  });
  return [
    {
      work: 'start until /readyz, empty store',
      unit: 'ms',
      ...(figures['first'] ?? none),
      must: { kind: 'at most', ratio: 0.5 },
      aim: { kind: 'at most', ratio: 0.2 },
    },
    { work: '  restart', unit: 'ms', ...(figures['again'] ?? none) },
  ];
}

/** What an apiserver creates in its first seconds, on an empty store: its code is not compiled yet. */
async function measureCold(effort: Effort): Promise<readonly Row[]> {
  const rows: Row[] = [];
  for (const [work, requests, must, aim] of [
    ['create ConfigMap', configMapCreates, 1.2, 2],
    ['create Pod', podCreates, 2, 3],
  ] as const) {
    const figures = await compareServers(effort.starts, async (side) => {
      await using system = await ApiSystem.start(side);
      return await load(system, requests(0), COLD_SECONDS);
    });
    rows.push(...throughput(`${work}, first ${COLD_SECONDS} s after start, 32 connections`, figures, must, aim));
  }
  return rows;
}

/** Fills the system with Pods. @returns its memory before, and after lists of all of them */
async function populate(system: ApiSystem, effort: Effort): Promise<Readonly<Record<string, number>>> {
  await delay(effort.settleMs);
  const idle = await system.residentMiB();
  await createPods(system);
  for (let i = 0; i < LISTS; i++) await system.call('GET', '/api/v1/pods');
  return { idle, listed: await system.residentMiB() };
}

function memoryRows(figures: Figures): readonly Row[] {
  return [
    {
      work: 'resident memory, idle',
      unit: 'MiB',
      ...(figures['idle'] ?? none),
      must: { kind: 'at most', ratio: 0.4 },
      aim: { kind: 'at most', ratio: 0.25 },
    },
    {
      work: `resident memory, ${PODS.toLocaleString('en')} Pods listed ${LISTS} times`,
      unit: 'MiB',
      ...(figures['listed'] ?? none),
      must: { kind: 'at most', ratio: 0.3 },
      aim: { kind: 'at most', ratio: 0.15 },
    },
  ];
}

type Measures = Readonly<Record<string, (systems: Systems, effort: Effort) => Promise<readonly Row[]>>>;

class ApiserverBench {
  readonly #effort: Effort;
  readonly #only: readonly string[];
  readonly #rows: RowSink;

  constructor(effort: Effort, only: readonly string[], rows: RowSink) {
    this.#effort = effort;
    this.#only = only;
    this.#rows = rows;
  }

  async run(): Promise<void> {
    if (['start', 'cold', 'memory'].some((name) => this.#only.includes(name))) await writeCompileCache();
    if (this.#only.includes('start')) await this.#row('start', async () => await measureStart(this.#effort));
    if (this.#only.includes('cold')) await this.#row('cold', async () => await measureCold(this.#effort));
    if (this.#only.includes('yaml')) await this.#row('yaml', async () => await measureYamlLists(this.#effort));
    if (this.#only.includes('greedy')) await this.#row('greedy', async () => await measureGreedyLists(this.#effort));
    await this.#measure(writeLoads, async (systems) => {
      // The first calls compile code and fill caches.
      await warmUp(systems, this.#effort);
    });
    await this.#measure({ memory: async () => await Promise.resolve([]), ...podLoads }, async (systems) => {
      const figures = await compareSides(1, async (side) => await populate(systems[side], this.#effort));
      if (this.#only.includes('memory')) this.#rows.push(...memoryRows(figures));
    });
    await this.#measure({ scaling: measureScaling });
    await this.#measure({ protocols: measureProtocols });
  }

  async #row(name: string, measure: () => Promise<readonly Row[]>): Promise<void> {
    print(`measuring ${name}`);
    this.#rows.push(...(await measure()));
  }

  /** Those that are wanted, on a new pair of systems. */
  async #measure(measures: Measures, prepare?: (systems: Systems) => Promise<void>): Promise<void> {
    const chosen = Object.entries(measures).filter(([name]) => this.#only.includes(name));
    if (chosen.length === 0) return;
    await using ours = await ApiSystem.start('ours');
    await using theirs = await ApiSystem.start('theirs');
    await prepare?.({ ours, theirs });
    for (const [name, measure] of chosen)
      await this.#row(name, async () => await measure({ ours, theirs }, this.#effort));
  }
}

/** Our apiserver beside kube-apiserver on this machine. */
export const apiserverBench: Bench = {
  names,
  usage,
  sides: serverNames,
  async measure(options, rows) {
    if (withoutUpstream !== false) throw new Error(withoutUpstream);
    await ensureWrk();
    await new ApiserverBench(options.quick ? quick : full, options.only, rows).run();
  },
};
