import { join } from 'node:path';
import { runProgram, type StoreCluster } from '@naru/testkit';
import { compareSides, none, type Figures } from '../compare.ts';
import type { GrpcLoadOptions } from './grpc-load.ts';
import type { LoadResult } from '../load-result.ts';
import type { Row } from '../row.ts';
import { membersCpuSeconds } from './store-cluster.ts';
import type { WatchLoadOptions, WatchLoadResult } from './watch-load.ts';
import { wrk } from '../wrk.ts';

/** How long and how often. */
export interface Effort {
  readonly seconds: number;
  readonly rounds: number;
  readonly watchPuts: number;
  readonly memoryPuts: number;
  readonly kills: number;
}

/** Runs one of this directory's clients in a process of its own. */
export async function runClient(file: 'grpc-load.ts' | 'watch-load.ts', options: object): Promise<unknown> {
  const { stdout } = await runProgram(process.execPath, [join(import.meta.dirname, file), JSON.stringify(options)], {
    timeoutMs: 600_000,
  });
  return JSON.parse(stdout);
}

export async function grpcLoad(options: GrpcLoadOptions): Promise<LoadResult> {
  return (await runClient('grpc-load.ts', options)) as LoadResult;
}

/** A load on a leader's client URL; figures by name. */
type Load = (url: string, effort: Effort) => Promise<Readonly<Record<string, number>>>;

/** Both clusters under the same load in turn; each figure is the median of the rounds. */
async function compare(clusters: Clusters, effort: Effort, load: Load): Promise<Figures> {
  return await compareSides(effort.rounds, async (side) => {
    const cluster = clusters[side];
    const { clientUrl } = await cluster.leader();
    const cpuBefore = await membersCpuSeconds(cluster);
    const result = await load(clientUrl, effort);
    const cpuSeconds = (await membersCpuSeconds(cluster)) - cpuBefore;
    const { operations } = result;
    return operations === undefined ? result : { ...result, cpuMicros: (cpuSeconds * 1e6) / operations };
  });
}

export interface Clusters {
  readonly ours: StoreCluster;
  readonly theirs: StoreCluster;
}

/** Targets as multiples of the other side's rate, and of its p99. */
interface Ratios {
  readonly must: number;
  readonly aim?: number;
  readonly p99?: number;
}

function throughput(work: string, unit: string, figures: Figures, { must, aim, p99 }: Ratios): readonly Row[] {
  return [
    {
      work,
      unit,
      ...(figures['perSecond'] ?? none),
      must: { kind: 'at least', ratio: must },
      ...(aim !== undefined && { aim: { kind: 'at least', ratio: aim } }),
    },
    { work: '  latency p50', unit: 'ms', ...(figures['p50Ms'] ?? none) },
    {
      work: '  latency p99',
      unit: 'ms',
      ...(figures['p99Ms'] ?? none),
      ...(p99 !== undefined && { must: { kind: 'at most', ratio: p99 } }),
    },
    { work: '  CPU, all members', unit: 'µs/op', ...(figures['cpuMicros'] ?? none) },
  ];
}

function withOperations(result: LoadResult, seconds: number): Readonly<Record<string, number>> {
  return { ...result, operations: result.perSecond * seconds };
}

function wrkLoad(call: 'put' | 'range', connections: number, keys = 1000, valueBytes = 256): Load {
  const script = join(import.meta.dirname, 'requests.lua');
  const args = [call, String(keys), String(valueBytes)];
  return async (url, { seconds }) => withOperations(await wrk({ url, script, args, connections, seconds }), seconds);
}

/** Writes the keys, and then measures reads of them in turn. */
async function compareReads(clusters: Clusters, effort: Effort, keys: number, valueBytes: number): Promise<Figures> {
  await compare(clusters, { ...effort, rounds: 1, seconds: 2 }, wrkLoad('put', 64, keys, valueBytes));
  return await compare(clusters, effort, wrkLoad('range', 64, keys, 0));
}

function putLoad(shape: Omit<GrpcLoadOptions, 'url' | 'seconds' | 'count' | 'keys'>): Load {
  return async (url, { seconds }) => withOperations(await grpcLoad({ url, seconds, keys: 1000, ...shape }), seconds);
}

async function watchLoad(url: string, effort: Effort): Promise<Readonly<Record<string, number>>> {
  const options: WatchLoadOptions = {
    url,
    watchers: 1000,
    connections: 10,
    puts: effort.watchPuts,
    putsInflight: 16,
    pacedPuts: 40 * effort.seconds,
    pacedPerSecond: 40,
  };
  const result = (await runClient('watch-load.ts', options)) as WatchLoadResult;
  return { ...result, operations: options.watchers * (options.puts + options.pacedPuts) };
}

type Measure = (clusters: Clusters, effort: Effort) => Promise<readonly Row[]>;

/** The measurements on two running clusters, by name. */
export const loads = {
  'put-64': async (clusters, effort) =>
    throughput('put 256 B, JSON, 64 connections', '/s', await compare(clusters, effort, wrkLoad('put', 64)), {
      must: 1.5,
      aim: 2,
    }),
  'put-256': async (clusters, effort) =>
    throughput('put 256 B, JSON, 256 connections', '/s', await compare(clusters, effort, wrkLoad('put', 256)), {
      must: 1,
      aim: 2,
    }),
  'put-1': async (clusters, effort) => {
    const figures = await compare(clusters, effort, wrkLoad('put', 1));
    return [
      {
        work: 'put 256 B, JSON, 1 connection, p50',
        unit: 'ms',
        ...(figures['p50Ms'] ?? none),
        must: { kind: 'at most', ratio: 0.9 },
        aim: { kind: 'at most', ratio: 0.8 },
      },
      {
        work: '  latency p99',
        unit: 'ms',
        ...(figures['p99Ms'] ?? none),
        must: { kind: 'at most', ratio: 1.2 },
        aim: { kind: 'at most', ratio: 1 },
      },
      { work: '  CPU, all members', unit: 'µs/op', ...(figures['cpuMicros'] ?? none) },
    ];
  },
  'grpc-64': async (clusters, effort) =>
    throughput(
      'put 256 B, gRPC, 4 connections x 16 calls',
      '/s',
      await compare(clusters, effort, putLoad({ connections: 4, inflight: 16, keyBytes: 16, valueBytes: 256 })),
      { must: 1.2, p99: 1 },
    ),
  'grpc-perf': async (clusters, effort) =>
    throughput(
      'put 1 KiB, gRPC, 50 connections (check perf)',
      '/s',
      await compare(clusters, effort, putLoad({ connections: 50, inflight: 1, keyBytes: 256, valueBytes: 1024 })),
      { must: 0.7, aim: 1.2 },
    ),
  range: async (clusters, effort) =>
    throughput(
      'linearizable range of one key, JSON, 64 connections',
      '/s',
      await compareReads(clusters, effort, 1, 256),
      { must: 0.3, aim: 1 },
    ),
  'range-large': async (clusters, effort) =>
    throughput(
      'linearizable range of one of 1,000 keys of 4 KiB',
      '/s',
      await compareReads(clusters, effort, 1000, 4096),
      { must: 0.3, aim: 1 },
    ),
  watch: async (clusters, effort) => {
    const figures = await compare(clusters, effort, watchLoad);
    return [
      {
        work: '1,000 watchers of a prefix, events',
        unit: '/s',
        ...(figures['eventsPerSecond'] ?? none),
        must: { kind: 'at least', ratio: 1 },
        aim: { kind: 'at least', ratio: 3 },
      },
      {
        work: '1,000 watchers, 40 puts/s, delay p99',
        unit: 'ms',
        ...(figures['p99Ms'] ?? none),
        must: { kind: 'at most', ratio: 1 },
        aim: { kind: 'at most', ratio: 0.33 },
      },
      { work: '  delay p50', unit: 'ms', ...(figures['p50Ms'] ?? none) },
      { work: '  CPU, all members', unit: 'µs/event', ...(figures['cpuMicros'] ?? none) },
    ];
  },
} as const satisfies Readonly<Record<string, Measure>>;
