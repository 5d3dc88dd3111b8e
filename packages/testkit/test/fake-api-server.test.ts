import { readFile } from 'node:fs/promises';
import { configMaps } from '@naru/api';
import { RestClient, SharedInformerFactory } from '@naru/client';
import { silentLogger } from '@naru/component';
import t from '@naru/testkit/tap';
import { FakeApiServer } from '../src/fake-api-server.ts';
import { settle } from '../src/settle.ts';
import { VirtualClock } from '../src/virtual-clock.ts';

const named = (name: string) => ({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, namespace: 'default' } });

await t.test('settle waits for a chain of requests and for the watch events that they cause', async (t) => {
  await using server = new FakeApiServer();
  await using client = new RestClient(server.access);
  const clock = new VirtualClock();
  await using informers = new SharedInformerFactory({ client, clock, logger: silentLogger() });
  const seen: string[] = [];
  informers.informer(configMaps).addHandlers({
    added: ({ metadata }) => {
      if (seen.push(metadata.name) < 20) void client.create(configMaps, named(`map-${seen.length}`));
    },
  });
  informers.start(new AbortController().signal);
  await client.create(configMaps, named('first'));
  await settle();
  t.equal(seen.length, 20);

  server.breakConnections();
  await settle();
  t.equal(server.watchers, 0);
  await clock.advance(60_000);
  t.equal(server.watchers, 1, 'the informer reconnects after its backoff');
});

await t.test('advance completes the requests of each timer before it fires the next', async (t) => {
  await using server = new FakeApiServer();
  await using client = new RestClient(server.access);
  const clock = new VirtualClock();
  const completedAt: number[] = [];
  const createEachSecond = async (): Promise<void> => {
    for (const name of ['a', 'b', 'c']) {
      await clock.sleep(1000);
      await client.create(configMaps, named(name));
      completedAt.push(clock.monotonic());
    }
  };
  void createEachSecond();
  await clock.advance(3000);
  t.strictSame(completedAt, [1000, 2000, 3000]);
});

await t.test('settle waits for file operations, including the close of each file', async (t) => {
  let reads = 0;
  const readRepeatedly = async (): Promise<void> => {
    for (; reads < 100; reads++) await readFile(import.meta.filename);
  };
  void readRepeatedly();
  await settle();
  t.equal(reads, 100);
});
