import { globSync } from 'node:fs';
import { join } from 'node:path';
import { eventually, StoreCluster } from '@naru/testkit';
import t from '@naru/testkit/tap';

await t.test('scratch files outlive a kill until the next start, and a clean stop removes them', async (t) => {
  await using cluster = await StoreCluster.start({ size: 1 });
  const member = await cluster.leader();
  const files = (): string[] => globSync('*scratch', { cwd: join(member.dataDir, 'member') }).toSorted();
  const [key, value] = [btoa('key'), btoa('x'.repeat(1 << 20))];
  for (let i = 0; i < 8; i++) await cluster.post(member, '/v3/kv/put', { key, value });
  await eventually(() => files().length === 2);
  await cluster.stopMember(member, 'SIGKILL');
  t.same(files(), ['log-scratch', 'scratch']);

  // The whole log now fits into the cache, so nothing replaces its file.
  cluster.startMember(member, [`--log-cache-bytes=${64 << 20}`]);
  await cluster.leader();
  t.match(await cluster.post(member, '/v3/kv/range', { key, revision: 2 }), { kvs: [{ value }] });
  t.same(files(), ['scratch']);
  await cluster.stopMember(member, 'SIGTERM');
  t.same(files(), []);
});
