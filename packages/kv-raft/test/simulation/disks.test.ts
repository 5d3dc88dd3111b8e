// Small and damaged disks. A member that exits, as on a write to a full disk, fails the test.
import assert from 'node:assert/strict';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import type { KvServer } from '../../src/server/kv-server.ts';
import type { Host } from './host.ts';
import { Simulation } from './simulation.ts';
import { ThreeMembers } from './three-members.ts';

/** The margins shrink with the disk, so this stands for 1 MiB on a disk of 64 MiB. */
const UNIT = 4096;
const DISK_BYTES = 64 * UNIT;

class Store implements Disposable {
  readonly members: ThreeMembers;
  readonly leader: Host;
  readonly followers: readonly [Host, Host];

  static async start(): Promise<Store> {
    const members = await ThreeMembers.start({ seed: 1, syncMs: 1, diskBytes: DISK_BYTES });
    await members.until(() => members.leader !== undefined);
    return new Store(members);
  }

  private constructor(members: ThreeMembers) {
    this.members = members;
    this.leader = members.leader as Host;
    this.followers = members.hosts.filter((each) => each !== this.leader) as [Host, Host];
  }

  get isAlarmed(): boolean {
    return (this.leader.running?.machine.alarms.length ?? 0) > 0;
  }

  async call<T>(request: (kv: KvServer) => Promise<T>): Promise<T> {
    assert(this.leader.running !== undefined);
    let isSettled = false;
    const result = request(this.leader.running.services.kv);
    void Promise.allSettled([result]).then(() => (isSettled = true));
    await this.members.until(() => isSettled);
    return await result;
  }

  async put(key: string, bytes = UNIT): Promise<void> {
    await this.call((kv) => kv.put({ key: Buffer.from(key), value: Buffer.alloc(bytes, key) }));
  }

  async compact(): Promise<void> {
    await this.call((kv) => kv.compact({ revision: this.leader.running?.machine.store.revision ?? 0 }));
  }

  async fill(count: number, bytes = UNIT): Promise<void> {
    for (let i = 0; i < count; i++) await this.put(`key-${i}`, bytes);
  }

  /** Another program takes all but `units` of these disks. */
  async leaveFree(hosts: readonly Host[], units: number): Promise<void> {
    for (const { disk } of hosts) disk.otherBytes += disk.space().freeBytes - units * UNIT;
    await this.members.clock.advance(1100);
  }

  [Symbol.dispose](): void {
    this.members[Symbol.dispose]();
  }
}

await t.test('rewrites of twice the disk size succeed, with lasting values between them', slow, async (t) => {
  using store = await Store.start();
  for (let i = 0; i < 128; i++) {
    await store.put('changing');
    if (i % 2 === 0) await store.put(`lasting-${i}`, 10);
    if (i % 4 === 0) await store.compact();
  }
  t.notOk(store.isAlarmed);
  const written = store.leader.disk.counts.bytes / (128 * UNIT);
  t.ok(written < 2, `${written} bytes written per byte put`);
});

await t.test('a burst fills the store, refused writes take no space, and deletes end the alarm', async (t) => {
  using store = await Store.start();
  const burst = async (): Promise<number> => {
    const puts = Array.from({ length: 100 }, (_, i) => ({
      key: Buffer.from(`${i % 2}/${i}`),
      value: Buffer.alloc(UNIT),
    }));
    const results = await store.call((kv) => Promise.allSettled(puts.map((each) => kv.put(each))));
    const refused = results.filter((each) => each.status === 'rejected');
    t.same(new Set(refused.map(({ reason }) => (reason as { code: string }).code)), new Set(['noSpace']));
    return results.length - refused.length;
  };
  t.equal(await burst(), (64 - 24) / 2, 'half of the space beyond the reserve is used');
  const { usedBytes } = store.leader.disk;
  t.equal(await burst(), 0);
  t.equal(store.leader.disk.usedBytes, usedBytes);
  for (const host of store.followers) {
    host.crash();
    host.start();
    await store.members.clock.advance(3000);
  }
  t.ok(store.isAlarmed);
  await store.call((kv) => kv.deleteRange({ key: Buffer.from('0'), rangeEnd: Buffer.from('1') }));
  await store.compact();
  await store.members.until(() => !store.isAlarmed, 10_000);
  await t.resolves(store.fill(5));
});

await t.test(
  'without room for a snapshot, small writes succeed for a while, and free space ends the alarm',
  async (t) => {
    using store = await Store.start();
    await store.fill(12);
    await store.leaveFree(store.members.hosts, 10);
    await t.resolves(store.fill(10, 10));
    await t.rejects(store.fill(20, 10), { code: 'noSpace' });
    await store.leaveFree(store.members.hosts, 45);
    await store.members.until(() => !store.isAlarmed, 10_000);
    await t.resolves(store.put('again'));
  },
);

await t.test('a full disk stops the writes only when no quorum has room', async (t) => {
  using store = await Store.start();
  await store.leaveFree([store.leader], 15);
  await t.resolves(store.fill(3), "the leader's disk alone does not");
  await store.leaveFree([store.leader], 55);
  await store.leaveFree(store.followers, 15);
  await t.rejects(store.fill(10), { code: 'noSpace' }, 'the followers raise the alarm');
  t.equal(await store.members.until(() => !store.isAlarmed, 6000), 6000, 'the leader does not disarm it');
  await store.leaveFree([store.followers[0]], 50);
  await store.members.until(() => !store.isAlarmed, 10_000);
  await t.resolves(store.put('again'));
});

await t.test('a leader replaces a damaged snapshot that a follower needs', async (t) => {
  using store = await Store.start();
  const [{ disk }, [lagging]] = [store.leader, store.followers];
  lagging.kill();
  for (let i = 0; i < 30; i++) {
    await store.put('changing');
    await store.compact();
  }
  disk.rot(disk.paths().findLast((each) => each.endsWith('.snap')) ?? '', 20);
  lagging.start();
  await store.members.until(() => lagging.running?.machine.store.revision === 31, 10_000);
  t.equal(lagging.running?.machine.store.revision, 31);
});

await t.test('a follower deletes a snapshot from a deposed leader, and has room for the next', async (t) => {
  using store = await Store.start();
  const [lagging, successor] = store.followers;
  await store.fill(12);
  lagging.kill();
  for (let i = 0; i < 30; i++) {
    await store.put('changing');
    await store.compact();
  }
  // One snapshot fits.
  await store.leaveFree([lagging], 24);
  let transfers = 0;
  lagging.transferMs = () => {
    if (transfers++ > 0) return 0;
    const transferee = successor.running?.member.status().memberId ?? 0n;
    void store.leader.running?.member.transferLeader(transferee, { signal: new AbortController().signal });
    return 500;
  };
  lagging.start();
  const revision = store.leader.running?.machine.store.revision;
  await store.members.until(() => lagging.running?.machine.store.revision === revision, 10_000);
  t.equal(store.members.leader, successor);
  t.equal(lagging.running?.machine.store.revision, revision);
  await store.members.clock.advance(100);
  t.equal(lagging.disk.paths().filter((each) => each.includes('/snap/')).length, 1);
});

await t.test('no invariant is violated on small disks that are damaged and lose power', slow, async (t) => {
  const faults = ['small-disk', 'live-rot', 'crash'];
  const report = await new Simulation({ seed: 2, members: 3, faults, durationMs: 6000 }).run();
  t.ok(report.snapshotsRestored > 0);
});
