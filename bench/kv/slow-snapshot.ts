import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { EtcdClient } from '@naru/etcd-client';
import { eventually, type StoreMember } from '@naru/testkit';
import { compareSides, none } from '../compare.ts';
import { percentile } from '../machine.ts';
import { notMeasured, type Row } from '../row.ts';
import { IoCgroup, whyNoIoCgroup } from './io-cgroup.ts';
import type { Effort } from './loads.ts';
import { LoopDisk, whyNoLoopDisk } from './loop-disk.ts';
import { prepareMemberIn, stores, type StoreName } from './store-cluster.ts';

const KEYS = 768;
const VALUE_BYTES = 64 << 10;
const BYTES_PER_SECOND = 10_000_000;
/** Enough for the puts alone to reach the limit. Below it, a cgroup delays nothing, and etcd would be measured on a fast disk. */
const PROBE_BYTES = 8 << 10;
/** More than `KEYS`, so that the timed puts reach it. */
const SNAPSHOT_COUNT = 1000;
/** etcd's snapshot is over at once, and a shorter sample would lower its maximum. */
const WINDOW_MS_MIN = 6000;
/** Covers the removal of the files that the snapshot replaces. */
const AFTER_SNAPSHOT_MS = 1000;
const SNAPSHOT_DEADLINE_MS = 60_000;

const snapshotFiles = ({ dataDir }: StoreMember): readonly string[] => readdirSync(join(dataDir, 'member', 'snap'));

/** Both stores name a complete snapshot TERM-INDEX.snap. */
function hasSnapshotAfter(member: StoreMember, index: number): boolean {
  return snapshotFiles(member).some(
    (name) => name.endsWith('.snap') && Number.parseInt(name.split('-')[1] ?? '', 16) > index,
  );
}

/** Times puts until the member has begun and finished a snapshot. */
async function putsAcrossSnapshotMs(client: EtcdClient, member: StoreMember): Promise<readonly number[]> {
  const { raftIndex } = await client.status();
  const put = { key: Buffer.from('probe'), value: randomBytes(PROBE_BYTES) };
  const latencies: number[] = [];
  const putWhile = async (condition: () => boolean): Promise<void> => {
    while (condition()) {
      const started = performance.now();
      await client.put(put);
      latencies.push(performance.now() - started);
    }
  };
  const start = performance.now();
  const deadline = start + SNAPSHOT_DEADLINE_MS;
  await putWhile(() => !hasSnapshotAfter(member, raftIndex) && performance.now() < deadline);
  assert(
    hasSnapshotAfter(member, raftIndex),
    `no snapshot after ${latencies.length} puts with --snapshot-count=${SNAPSHOT_COUNT}`,
  );
  const end = Math.max(performance.now() + AFTER_SNAPSHOT_MS, start + WINDOW_MS_MIN);
  await putWhile(() => performance.now() < end);
  return latencies;
}

async function snapshotOnSlowDisk(store: StoreName): Promise<Readonly<Record<string, number>>> {
  using disk = new LoopDisk();
  await using cluster = await prepareMemberIn(disk.directory, store);
  using cgroup = new IoCgroup();
  const member = cluster.member('a');
  try {
    cluster.startMember(member, [`--snapshot-count=${SNAPSHOT_COUNT}`]);
    assert(member.child?.pid !== undefined, `failed to start ${store}`);
    cgroup.add(member.child.pid);
    await cluster.leader();
    await using client = new EtcdClient({ endpoints: cluster.urls });
    const value = randomBytes(VALUE_BYTES);
    for (let i = 0; i < KEYS; i++) await client.put({ key: Buffer.from(`bench/${i}`), value });
    // The size of the log may have triggered a snapshot already.
    await eventually(() => !snapshotFiles(member).some((name) => name.endsWith('.tmp')));
    // etcd commits its database up to 100 ms after a put.
    await delay(500);
    disk.sync();
    cgroup.limitWrites(disk.device, BYTES_PER_SECOND);
    const writtenBefore = disk.writtenBytes;
    const latencies = await putsAcrossSnapshotMs(client, member);
    return {
      slowestMs: Math.max(...latencies),
      p99Ms: percentile(latencies, 99),
      writtenMiB: (disk.writtenBytes - writtenBefore) / 2 ** 20,
    };
  } finally {
    // Only an empty cgroup can be removed.
    await cluster.stopAll('SIGKILL');
  }
}

export async function measureSlowSnapshot({ rounds }: Effort): Promise<readonly Row[]> {
  const work = 'slowest put during a snapshot of 48 MiB at 10 MB/s';
  const obstacle = [whyNoLoopDisk(), whyNoIoCgroup()].find((reason) => reason !== false);
  if (obstacle !== undefined) return [notMeasured(work, obstacle)];
  const figures = await compareSides(rounds, async (side) => await snapshotOnSlowDisk(stores[side]));
  const { slowestMs = none, p99Ms = none, writtenMiB = none } = figures;
  return [
    { work, unit: 'ms', ...slowestMs, must: { kind: 'at most', ratio: 1 } },
    { work: '  latency p99', unit: 'ms', ...p99Ms },
    { work: '  written to the device meanwhile', unit: 'MiB', ...writtenMiB },
  ];
}
