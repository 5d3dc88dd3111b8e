import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { EtcdError, type StatusResponse } from '@naru/etcd';
import { EtcdClient } from '@naru/etcd-client';
import { eventually, StoreCluster, type StoreMember } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { nodeDisk } from '../../src/disk/node-disk.ts';
import { readSnapshot, writeSnapshot } from '../../src/state-machine/snapshot-stream.ts';
import { decodeSnapshot } from '../../src/snapshot/snapshot-file.ts';
import { SnapshotStore } from '../../src/snapshot/snapshot-store.ts';

const bytes = (text: string): Buffer => Buffer.from(text);

/** Changes one value in the newest snapshot of a member that is down, so that no checksum shows it. */
async function tamper(dataDir: string): Promise<void> {
  const snapshots = new SnapshotStore({ disk: nodeDisk, directory: join(dataDir, 'member', 'snap') });
  const [newest] = await snapshots.list();
  if (newest === undefined) throw new Error('no snapshot');
  const { header, chunks } = await decodeSnapshot(snapshots.readBytes(newest));
  const { store, header: kv } = await readSnapshot(chunks);
  const version = store.get('kept', kv.revision);
  if (version === undefined) throw new Error('no such key');
  store.restoreRecord('kept', [{ ...version, value: 'bad' }]);
  await snapshots.save(header, writeSnapshot(store, kv, store.pin()));
}

await t.test(
  'a corrupt member is detected after a compaction, at its start and periodically, and is replaced',
  async (t) => {
    await using cluster = await StoreCluster.start({
      flags: ['--snapshot-count=20', '--experimental-compact-hash-check-time=500ms'],
    });
    const [a, b, c] = cluster.members as [StoreMember, StoreMember, StoreMember];
    await using client = new EtcdClient({ endpoints: [a.clientUrl, b.clientUrl] });
    await using ofC = new EtcdClient({ endpoints: [c.clientUrl] });
    await client.put({ key: bytes('kept'), value: bytes('good') });
    for (let i = 0; i < 45; i++) await client.put({ key: bytes('k'), value: bytes(`${i}`) });
    const compact = async (): Promise<void> => {
      const { header } = await client.put({ key: bytes('k') });
      await client.compact({ revision: header.revision - 1 });
    };
    const errors = async (): Promise<readonly string[]> => (await client.status()).errors;
    const { header } = await eventually(async () => await ofC.status());
    const corrupt = `memberID:${header.memberId} alarm:CORRUPT `;
    await compact();

    await cluster.stopMember(c, 'SIGTERM');
    await tamper(c.dataDir);
    cluster.startMember(c, ['--experimental-initial-corrupt-check=false']);
    const caughtUp = async (): Promise<StatusResponse> => {
      const [own, other] = [await ofC.status(), await client.status()];
      if (own.raftAppliedIndex < other.raftAppliedIndex) throw new Error('behind');
      return own;
    };
    await eventually(caughtUp);
    t.equal((await ofC.range({ key: bytes('kept'), serializable: true })).kvs[0]?.value.toString(), 'bad');
    // The compaction before is compared again, too: the alarm may come before the next one.
    await compact().catch((error: unknown) => {
      if (!(error instanceof EtcdError && error.code === 'corrupt')) throw error;
    });
    await eventually(async () => (await errors()).includes(corrupt));
    await t.rejects(client.put({ key: bytes('x') }), { code: 'corrupt', message: 'etcdserver: corrupt cluster' });

    const disarm = { action: 'DEACTIVATE', memberID: `${header.memberId}`, alarm: 'CORRUPT' };
    const disarmed = await fetch(`${a.clientUrl}/v3/maintenance/alarm`, {
      method: 'POST',
      body: JSON.stringify(disarm),
    });
    t.match(await disarmed.json(), { alarms: [{ memberID: `${header.memberId}`, alarm: 'CORRUPT' }] });
    await cluster.stopMember(c, 'SIGTERM');
    cluster.startMember(c);
    await eventually(async () => (await errors()).includes(corrupt));
    await eventually(() => c.output.includes('data corruption detected'));

    // Neither a start nor a compaction: only the periodic check is left to find it.
    for (const member of cluster.members) await cluster.stopMember(member, 'SIGTERM');
    for (const member of cluster.members)
      cluster.startMember(member, [
        '--experimental-initial-corrupt-check=false',
        '--experimental-compact-hash-check-enabled=false',
        '--experimental-corrupt-check-time=500ms',
      ]);
    await cluster.leader();
    const again = await fetch(`${a.clientUrl}/v3/maintenance/alarm`, { method: 'POST', body: JSON.stringify(disarm) });
    t.equal(again.status, 200, await again.text());
    await eventually(async () => (await errors()).includes(corrupt));

    await cluster.stopMember(c, 'SIGTERM');
    await rm(c.dataDir, { recursive: true });
    const ID = await cluster.addAgain(c, { isLearner: true });
    await eventually(async () => (await errors()).length === 0);
    await client.put({ key: bytes('x') });
    // Membership changes do not depend on the alarm being gone.
    const arm = { action: 'ACTIVATE', memberID: '77', alarm: 'CORRUPT' };
    await fetch(`${a.clientUrl}/v3/maintenance/alarm`, { method: 'POST', body: JSON.stringify(arm) });
    await cluster.changeMembers('remove', { ID }, c);
    const { members } = await cluster.changeMembers('add', { peerURLs: [c.peerUrl], isLearner: true }, c);
    cluster.joinMember(c, cluster.members);
    await cluster.changeMembers('promote', { ID: members.find(({ peerURLs }) => peerURLs.includes(c.peerUrl))?.ID }, c);
    const repaired = await eventually(async () => await ofC.range({ key: bytes('kept') }));
    t.equal(repaired.kvs[0]?.value.toString(), 'good');
    t.same(await errors(), ['memberID:77 alarm:CORRUPT '], 'an alarm of another ID stays');
  },
);
