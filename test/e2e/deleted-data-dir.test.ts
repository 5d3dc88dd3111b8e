// A data dir that is deleted under its cluster leaves no processes that no command could find again.
import { existsSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { eventually, ProcessCluster } from '@naru/testkit';
import { ControlClient } from '../../packages/naru/src/supervisor/control-client.ts';

const root = join(import.meta.dirname, '..', '..');
const PORT_BASE = 19_800;
const flags = ['--kv=1', '--apiservers=1', '--nodes=0', '--runtime=hollow'];

/** A zombie has no command line. */
const hasEnded = async (pid: number): Promise<boolean> =>
  (await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')) === '';

await t.test('the cluster stops, and a start that expects it makes no other', async (t) => {
  await using cluster = await ProcessCluster.start({ root, portBase: PORT_BASE, flags });
  const { supervisorPid, processes } = await new ControlClient(cluster.dataDir).status();
  const pids = [supervisorPid, ...processes.flatMap(({ pid }) => pid ?? [])];
  t.strictSame(new Set(await Promise.all(pids.map(hasEnded))), new Set([false]));
  await rm(cluster.dataDir, { recursive: true, maxRetries: 5 });
  for (const pid of pids) await eventually(async () => await hasEnded(pid), { deadlineMs: 60_000 });
  await t.rejects(cluster.up(['--existing']), /--existing: .* holds no cluster/u);
  t.notOk(existsSync(cluster.dataDir));
});
