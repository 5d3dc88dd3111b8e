// Whole members on simulated disk, network and clock. A failure names its seed; `npm run sim -- --seed N` runs it again.
import t from '@naru/testkit/tap';
import { scaled, slow, testSeeds } from '@naru/testkit/scale';
import { checkFixedSeeds } from './fixed-seeds.ts';
import { Simulation } from './simulation.ts';
import { ThreeMembers } from './three-members.ts';

await t.test('no invariant is violated under the faults of fixed seeds, and the cluster recovers', async (t) => {
  const [first] = await checkFixedSeeds(t, scaled(5));
  t.strictSame(await new Simulation({ seed: 1 }).run(), first, 'the same seed gives the same run');
});

await t.test('a member that has lost its files is refused and replaced, and no write is lost', slow, async (t) => {
  for (const seed of testSeeds(2)) {
    const report = await new Simulation({ seed, members: 3, faults: ['wipe'], durationMs: 4000 }).run();
    t.ok(report.wiped > 0, `seed ${seed}`);
  }
});

await t.test(
  'a member catches up from a snapshot despite its uncommitted tail, or a tight disk and a new leader',
  slow,
  async (t) => {
    for (const options of [
      { seed: 3, faults: ['lost-tail', 'slow-write'] },
      { seed: 2, faults: ['tight-disk', 'election-during-transfer'] },
    ]) {
      const report = await new Simulation({ ...options, durationMs: 6000 }).run();
      t.ok(report.snapshotsRestored > 0, options.faults.join());
    }
  },
);

async function timeToLeaderMs(options: { readonly seed: number; readonly syncMs: number }): Promise<number> {
  using members = await ThreeMembers.start(options);
  return await members.until(() => members.leader !== undefined);
}

await t.test('disks that are slower than the election timeout delay an election, but do not prevent it', async (t) => {
  const seeds = Array.from({ length: 9 }, (_, i) => i + 1);
  const slow = await Promise.all(seeds.map((seed) => timeToLeaderMs({ seed, syncMs: 2000 })));
  slow.sort((a, b) => a - b);
  t.ok((slow[4] ?? Infinity) < 12_000, `the median election takes ${slow[4]} ms`);
  t.ok((slow[8] ?? Infinity) < 30_000, `the slowest election takes ${slow[8]} ms`);
  for (const seed of seeds)
    t.ok((await timeToLeaderMs({ seed, syncMs: 2 })) < 2000, 'with fast disks an election takes under 2 s');
});

await t.test('a leader whose disk hangs is replaced by a healthy member', async (t) => {
  using members = await ThreeMembers.start({ seed: 1, syncMs: 2 });
  await members.until(() => members.leader !== undefined);
  const { leader } = members;
  if (leader?.running === undefined) throw new Error('no leader');
  leader.disk.syncMs = [3_600_000, 3_600_000];
  const { kv } = leader.running.services;
  kv.put({ key: Buffer.from('a'), value: Buffer.from('b') }).catch(() => undefined);
  const tookMs = await members.until(() => members.leader !== undefined && members.leader !== leader, 60_000);
  t.ok(tookMs < 6000, `${tookMs} ms`);
});
