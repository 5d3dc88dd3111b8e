import t from '@naru/testkit/tap';
import { SnapshotFixture, workload, type Manifest } from '../snapshot/snapshot-fixture.ts';

const configMap = (name: string): Manifest => ({ kind: 'ConfigMap', metadata: { name } });

await t.test('a restore changes more objects than one page holds, and one that is stored as protobuf', async (t) => {
  await using fixture = await SnapshotFixture.start();
  const empty = await fixture.checkpoint();
  await fixture.create(workload('Deployment', 'web', { replicas: 50 }));
  for (let i = 0; i < 12; i++)
    await Promise.all(Array.from({ length: 50 }, async (_, j) => await fixture.create(configMap(`c-${i}-${j}`))));
  const large = (character: string): object => ({ data: { text: character.repeat(900_000) } });
  await fixture.create({ ...configMap('large'), ...large('\n') });
  const full = await fixture.checkpoint();
  await fixture.patch('ConfigMap', 'large', large('\t'));
  for (const restore of [full, empty, full]) t.equal((await restore()).length, 0);
});
