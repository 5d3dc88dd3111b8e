import { setTimeout as delay } from 'node:timers/promises';
import { eventually, type StoreCluster, type StoreMember } from '@naru/testkit';
import { compareSides, none } from '../compare.ts';
import { cpuSecondsOf } from '../process-figures.ts';
import type { Row } from '../row.ts';
import { grpcLoad, type Effort } from './loads.ts';
import { membersCpuSeconds, startStoreCluster, stores } from './store-cluster.ts';

const VALUE_BYTES = 4096;
const KEYS = 25_600;
const KEY_BYTES = 16;
const RESTARTS_PER_ROUND = 3;
/** etcd accepts a connection before it can answer, and kv-raft refuses it, so a backoff would delay only one of them. */
const POLL_MS = 10;
const DEADLINE_MS = 60_000;
/** Longer than kv-raft's pause between its own hash and its peers'. */
const IDLE_MS = 700;
const IDLE_CPU_SECONDS = 0.1;

/** Writes 100 MB in values of 4 KiB. */
async function fill(cluster: StoreCluster): Promise<void> {
  const { clientUrl: url } = await cluster.leader();
  const size = { count: KEYS, keys: KEYS, keyBytes: KEY_BYTES, valueBytes: VALUE_BYTES };
  await grpcLoad({ url, connections: 4, inflight: 16, ...size });
}

async function firstRead(cluster: StoreCluster, member: StoreMember): Promise<void> {
  const key = btoa('bench/0'.padEnd(KEY_BYTES, '.'));
  for (const deadline = performance.now() + DEADLINE_MS; performance.now() < deadline; await delay(POLL_MS)) {
    const response = await cluster.post(member, '/v3/kv/range', { key }).catch(() => undefined);
    if ((response as { readonly count?: string } | undefined)?.count === '1') return;
  }
  throw new Error(`member ${member.name} served no read within ${DEADLINE_MS} ms: ${member.output}`);
}

/** Measures a follower from its start to its first linearizable read. */
async function restartFollower(cluster: StoreCluster): Promise<Readonly<Record<string, number>>> {
  const leader = await cluster.leader();
  const follower = cluster.members.find((each) => each !== leader) ?? leader;
  await cluster.stopMember(follower, 'SIGTERM');
  const started = performance.now();
  cluster.startMember(follower);
  await firstRead(cluster, follower);
  const figures = { ms: performance.now() - started, cpuMs: 1000 * (await cpuSecondsOf(follower.child?.pid)) };
  // kv-raft now compares its hash with its peers', which must not slow down the other side.
  await untilIdle(cluster);
  return figures;
}

async function untilIdle(cluster: StoreCluster): Promise<void> {
  await eventually(async () => {
    const before = await membersCpuSeconds(cluster);
    await delay(IDLE_MS);
    return (await membersCpuSeconds(cluster)) - before < IDLE_CPU_SECONDS;
  });
}

export async function measureRestart({ rounds }: Effort): Promise<readonly Row[]> {
  await using ours = await startStoreCluster(stores.ours);
  await using theirs = await startStoreCluster(stores.theirs);
  const clusters = { ours, theirs };
  for (const cluster of [ours, theirs]) await fill(cluster);
  const { ms = none, cpuMs = none } = await compareSides(
    rounds * RESTARTS_PER_ROUND,
    async (side) => await restartFollower(clusters[side]),
  );
  return [
    {
      work: 'restart with 100 MB, until the first read',
      unit: 'ms',
      ...ms,
      must: { kind: 'at most', ratio: 1 },
      aim: { kind: 'at most', ratio: 0.5 },
    },
    { work: '  CPU', unit: 'ms', ...cpuMs },
  ];
}
