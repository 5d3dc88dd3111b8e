import t from '@naru/testkit/tap';
import { configMaps, type ConfigMap, type Stored } from '@naru/api';
import { InformerPartitions, RestClient, SharedInformerFactory } from '@naru/client';
import { silentLogger } from '@naru/component';
import { FakeApiServer, settle, VirtualClock } from '@naru/testkit';

await t.test('a partition sees only its own objects, also when one moves or a handler fails', async (t) => {
  await using server = new FakeApiServer();
  await using client = new RestClient(server.access);
  const logger = silentLogger();
  await using factory = new SharedInformerFactory({ client, clock: new VirtualClock(), logger, random: () => 0 });
  const partitionOf = ({ data }: Stored<ConfigMap>): string => data?.['owner'] ?? '';
  const informer = factory.informer(configMaps, { indexers: { owner: (each) => [partitionOf(each)] } });
  const members = (owner: string): readonly Stored<ConfigMap>[] => informer.byIndex('owner', owner);
  const partitions = new InformerPartitions(informer, { partitionOf, members, logger });
  const owned = (name: string, owner: string): ConfigMap => ({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name, namespace: 'default' },
    data: { owner },
  });
  await client.create(configMaps, owned('x', 'a'));
  factory.start(new AbortController().signal);
  await factory.synced();

  const events: string[] = [];
  const seen = async (): Promise<readonly string[]> => await settle().then(() => events.splice(0));
  const follow = (owner: string): ReturnType<typeof partitions.partition> => {
    const partition = partitions.partition(owner);
    const record = (type: string) => (each: Stored<ConfigMap>) =>
      void events.push(`${owner} ${type} ${each.metadata.name}`);
    partition.addHandlers({ added: record('added'), updated: record('updated'), deleted: record('deleted') });
    return partition;
  };
  partitions.partition('b').addHandlers({
    added() {
      throw new Error('broken');
    },
  });
  const [a, b] = [follow('a'), follow('b')];
  t.strictSame(await seen(), ['a added x']);
  t.equal(b.get('default', 'x'), undefined);

  await client.update(configMaps, owned('x', 'b'));
  t.strictSame(await seen(), ['a deleted x', 'b added x']);
  t.strictSame([a.list().length, b.list().length, b.list('other').length], [0, 1, 0]);

  await b[Symbol.asyncDispose]();
  await client.delete(configMaps, 'x', { namespace: 'default' });
  await client.create(configMaps, owned('y', 'a'));
  t.strictSame(await seen(), ['a added y']);
});
