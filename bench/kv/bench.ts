import { join } from 'node:path';
import { ensureWrk } from '../../scripts/programs.ts';
import type { Bench } from '../bench.ts';
import { compactShape, measureSecrets } from '../cluster/secrets.ts';
import { print } from '../machine.ts';
import { measureFailover } from './failover.ts';
import { loads, type Effort } from './loads.ts';
import { measureMemory } from './memory.ts';
import { measureRestart } from './restart.ts';
import { measureDiskUse, measureWriteAmplification } from './rewrites.ts';
import type { Row, RowSink } from '../row.ts';
import { measureSlowSnapshot } from './slow-snapshot.ts';
import { startStoreCluster } from './store-cluster.ts';

const root = join(import.meta.dirname, '..', '..');
const PORT_BASE = 18_200;

const full: Effort = { seconds: 5, rounds: 3, watchPuts: 1000, memoryPuts: 1_000_000, kills: 20 };
const quick: Effort = { seconds: 2, rounds: 1, watchPuts: 200, memoryPuts: 100_000, kills: 3 };
export const efforts = { full, quick };

/** The measurements that start their own members. */
const own: Readonly<Record<string, (effort: Effort) => Promise<readonly Row[]>>> = {
  memory: measureMemory,
  disk: measureDiskUse,
  written: measureWriteAmplification,
  'slow-snapshot': measureSlowSnapshot,
  restart: measureRestart,
  failover: measureFailover,
  secrets: async () => await measureSecrets({ root, portBase: PORT_BASE }, [compactShape]),
};
const names: readonly string[] = [...Object.keys(loads), ...Object.keys(own)];

const usage = `usage: npm run bench -- kv [--quick] [--only NAME[,NAME…]]

Compares kv-raft with etcd under the same load. disk, written, slow-snapshot and secrets need root.
NAME: ${names.join(', ')}
--quick: fewer and shorter rounds; the figures vary more.
`;

async function measureLoads(effort: Effort, wanted: (name: string) => boolean, rows: RowSink): Promise<void> {
  const chosen = Object.entries(loads).filter(([name]) => wanted(name));
  if (chosen.length === 0) return;
  await using ours = await startStoreCluster('kv-raft');
  await using theirs = await startStoreCluster('etcd');
  // The first calls compile code and fill caches.
  await loads['put-64']({ ours, theirs }, { ...effort, rounds: 1 });
  for (const [name, measure] of chosen) {
    print(`measuring ${name}`);
    rows.push(...(await measure({ ours, theirs }, effort)));
  }
}

/** kv-raft beside etcd on this machine. */
export const kvBench: Bench = {
  names,
  usage,
  sides: { ours: 'kv-raft', theirs: 'etcd' },
  async measure({ quick: isQuick, only }, rows) {
    await ensureWrk();
    const effort = isQuick ? quick : full;
    await measureLoads(effort, (name) => only.includes(name), rows);
    for (const [name, measure] of Object.entries(own)) {
      if (!only.includes(name)) continue;
      print(`measuring ${name}`);
      rows.push(...(await measure(effort)));
    }
  },
};
