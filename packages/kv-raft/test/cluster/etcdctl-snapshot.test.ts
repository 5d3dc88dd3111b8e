// etcdctl saves the same bytes that the gateway streams, and restore.test.ts restores those.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { EtcdClient } from '@naru/etcd-client';
import { runProgram } from '@naru/testkit';
import { gatewaySnapshot, Members } from './members.ts';

await t.test('etcdctl saves the snapshot that the gateway streams', async (t) => {
  await using cluster = await Members.startWith({ ports: { from: 21_100, to: 21_109 }, size: 1 });
  const [source] = cluster.members;
  if (source === undefined) throw new Error('no member');
  await using client = new EtcdClient({ endpoints: [source.clientUrl] });
  for (let i = 0; i < 20; i++) await client.put({ key: Buffer.from(`k${i % 7}`), value: Buffer.from(`v${i}`) });
  await client.deleteRange({ key: Buffer.from('k3') });
  await client.compact({ revision: 10 });
  const { id } = await client.leaseGrant({ ttl: 1000 });
  await client.put({ key: Buffer.from('leased'), value: Buffer.from('x'), lease: id });
  const file = join(cluster.dataDir, 'backup.db');
  const saved = await runProgram('etcdctl', [`--endpoints=${source.clientUrl}`, 'snapshot', 'save', file], {
    env: { ...process.env, ETCDCTL_API: '3' },
  });
  t.match(saved.stdout, 'Snapshot saved at');
  t.ok((await gatewaySnapshot(source)).equals(await readFile(file)), 'the gateway streams the same');
});
