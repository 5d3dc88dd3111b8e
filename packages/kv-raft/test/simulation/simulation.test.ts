// Whole members on simulated disk, network and clock. A failure names its seed; `npm run sim -- --seed N` runs it again.
import t from 'tap';
import { Simulation, type SimulationReport } from './simulation.ts';
import { ThreeMembers } from './three-members.ts';

const SEEDS = 10;

async function run(seed: number): Promise<SimulationReport> {
  return await new Simulation({ seed }).run();
}

await t.test('a seed decides everything that happens', async (t) => {
  t.strictSame(await run(7), await run(7));
});

await t.test('under faults of a fixed set of seeds no promise is broken, and the cluster recovers', async (t) => {
  const reports: SimulationReport[] = [];
  for (let seed = 1; seed <= SEEDS; seed++) reports.push(await run(seed));
  const sum = (of: (report: SimulationReport) => number): number =>
    reports.reduce((total, each) => total + of(each), 0);
  t.ok(sum(({ acknowledged }) => acknowledged) > 800, 'they get work done');
  t.ok(sum(({ reads }) => reads) > 300);
  t.ok(sum(({ leases }) => leases) > 20);
  t.ok(sum(({ events }) => events) > 800, 'which is watched');
  t.ok(sum(({ restarts }) => restarts) > 20, 'and are disturbed at it');
  t.ok(sum(({ snapshotsRestored }) => snapshotsRestored) > 0);
  t.ok(sum(({ changes }) => changes) > 3, 'members come and go');
  t.ok(sum(({ refused }) => refused) > 0, 'and damaged logs are refused');
});

await t.test('a member that has lost its files is refused and replaced, and no write is lost', async (t) => {
  for (const seed of [1, 2]) {
    const report = await new Simulation({ seed, members: 3, faults: ['wipe'], durationMs: 4000 }).run();
    t.ok(report.wiped > 0, `seed ${seed}`);
  }
});

await t.test('nor under those of a fresh seed', async (t) => {
  const seed = Math.floor(Math.random() * 2 ** 32);
  t.comment(`seed ${seed}`);
  await run(seed);
});

async function timeToLeaderMs(options: { readonly seed: number; readonly syncMs: number }): Promise<number> {
  using members = await ThreeMembers.start(options);
  return await members.until(() => members.leader !== undefined);
}

await t.test('disks that are slower than the election timeout delay an election, but do not prevent it', async (t) => {
  const seeds = Array.from({ length: 9 }, (_, i) => i + 1);
  const slow = await Promise.all(seeds.map((seed) => timeToLeaderMs({ seed, syncMs: 2000 })));
  slow.sort((a, b) => a - b);
  t.ok((slow[4] ?? Infinity) < 12_000, `half of them take up to ${slow[4]} ms`);
  t.ok((slow[8] ?? Infinity) < 30_000, `all of them up to ${slow[8]} ms`);
  for (const seed of seeds)
    t.ok((await timeToLeaderMs({ seed, syncMs: 2 })) < 2000, 'with quick disks it is soon over');
});

await t.test('a leader whose disk hangs hands over to a member whose disk does not', async (t) => {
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
