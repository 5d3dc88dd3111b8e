import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { EtcdClient } from '@naru/etcd-client';
import { compareSides, none, type Figures } from '../compare.ts';
import { notMeasured, type Row } from '../row.ts';
import { LoopDisk, whyNoLoopDisk } from './loop-disk.ts';
import { prepareMemberIn, stores, type StoreName } from './store-cluster.ts';

const KEYS = 200;
const VALUE_BYTES_MIN = 4000;
const VALUE_BYTES_MAX = 100_000;
const PASSES = 30;
const PASSES_PER_COMPACTION = 5;
/** Time for the last compaction and snapshot to finish. */
const SETTLE_MS = 5000;
const MIB = 2 ** 20;

/** Rewrites the keys of a single member, one put at a time. */
async function rewrite(store: StoreName): Promise<Readonly<Record<string, number>>> {
  const puts = Array.from({ length: KEYS }, (_, i) => ({
    key: Buffer.from(`bench/${i}`),
    value: randomBytes(VALUE_BYTES_MIN + Math.round(((VALUE_BYTES_MAX - VALUE_BYTES_MIN) * i) / (KEYS - 1))),
  }));
  const liveBytes = puts.reduce((sum, { value }) => sum + value.length, 0);
  using disk = new LoopDisk();
  const emptyBytes = disk.usedBytes;
  await using cluster = await prepareMemberIn(disk.directory, store);
  await cluster.startAll();
  await using client = new EtcdClient({ endpoints: cluster.urls });
  disk.sync();
  const writtenBefore = disk.writtenBytes;
  let peakBytes = 0;
  for (let pass = 1; pass <= PASSES; pass++) {
    let revision = 0;
    for (const put of puts) {
      revision = (await client.put(put)).header.revision;
      peakBytes = Math.max(peakBytes, disk.usedBytes);
    }
    if (pass % PASSES_PER_COMPACTION === 0) await client.compact({ revision, physical: true });
  }
  await delay(SETTLE_MS);
  disk.sync();
  return {
    usedMiB: (disk.usedBytes - emptyBytes) / MIB,
    peakMiB: (Math.max(peakBytes, disk.usedBytes) - emptyBytes) / MIB,
    usedPerLiveByte: (disk.usedBytes - emptyBytes) / liveBytes,
    writtenPerBytePut: (disk.writtenBytes - writtenBefore) / (PASSES * liveBytes),
  };
}

let comparison: Promise<Figures> | undefined;

/** Both measurements read the figures of one run. */
async function compareRewrites(): Promise<Figures> {
  comparison ??= compareSides(1, async (side) => await rewrite(stores[side]));
  return await comparison;
}

export async function measureDiskUse(): Promise<readonly Row[]> {
  const work = 'disk after rewriting 200 keys of 4 to 100 KB with compaction';
  const obstacle = whyNoLoopDisk();
  if (obstacle !== false) return [notMeasured(work, obstacle)];
  const { usedMiB = none, peakMiB = none, usedPerLiveByte = none } = await compareRewrites();
  return [
    { work, unit: 'MiB', ...usedMiB, must: { kind: 'at most', ratio: 0.8 } },
    { work: '  per byte of live data', unit: 'bytes', ...usedPerLiveByte },
    { work: '  peak', unit: 'MiB', ...peakMiB },
  ];
}

export async function measureWriteAmplification(): Promise<readonly Row[]> {
  const work = 'written to the device per byte put, one member';
  const obstacle = whyNoLoopDisk();
  if (obstacle !== false) return [notMeasured(work, obstacle)];
  const { writtenPerBytePut = none } = await compareRewrites();
  return [{ work, unit: 'bytes', ...writtenPerBytePut, must: { kind: 'below', bound: 2.5 } }];
}
