// Admission by a whole kubelet, while other pods arrive or its Node changes.
import t from '@naru/testkit/tap';
import { nodes, pods, type PodSpec } from '@naru/api';
import { RestClient } from '@naru/client';
import { FakeApiServer, selfSignedCertificate, testEnvironment, VirtualClock } from '@naru/testkit';
import { hollowNodeOptions, start } from '../src/index.ts';

const namespace = 'default';
const clock = new VirtualClock();
await using server = new FakeApiServer();
await using client = new RestClient(server.access);
await using _ = await start(
  {
    ...hollowNodeOptions('n'),
    network: { nodeIP: '127.0.0.1', podCIDR: '10.1.0.0/24' },
    api: server.access,
    tls: await selfSignedCertificate('n'),
  },
  testEnvironment({ clock }),
);
await clock.advance(1000);

async function create(name: string, cpu: string, rest: Partial<PodSpec> = {}): Promise<void> {
  const spec = { nodeName: 'n', containers: [{ name: 'c', image: 'i', resources: { requests: { cpu } } }], ...rest };
  await client.create(pods, { apiVersion: 'v1', kind: 'Pod', metadata: { name, namespace }, spec });
}

async function outcomeOf(name: string): Promise<string | undefined> {
  await clock.advance(1000);
  const { status } = await client.get(pods, name, { namespace });
  return status?.reason ?? status?.phase;
}

await t.test('of pods that arrive together, only the admitted ones count against the others', async (t) => {
  server.reactor = ({ query }, response) => query.has('watch') && response.writeHead(500).end().writableEnded;
  server.endWatches();
  await create('huge', '9k');
  await create('first', '3k');
  await create('second', '3k');
  // A new list delivers all of them at once.
  server.compact();
  server.reactor = undefined;
  await clock.advance(30_000);
  t.same(
    [await outcomeOf('huge'), await outcomeOf('first'), await outcomeOf('second')],
    ['OutOfcpu', 'Running', 'OutOfcpu'],
  );
});

await t.test('a pod is not rejected for a label that only the cached Node lacks', async (t) => {
  server.reactor = ({ method, path }, response) =>
    `${method} ${path}` === 'GET /api/v1/nodes' && response.writeHead(500).end().writableEnded;
  server.endWatches();
  await clock.advance(30_000);
  await client.patch(nodes, 'n', 'merge', { metadata: { labels: { disk: 'ssd' } } });
  for (const disk of ['ssd', 'hdd']) await create(disk, '1', { nodeSelector: { disk } });
  t.same([await outcomeOf('ssd'), await outcomeOf('hdd')], ['Running', 'NodeAffinity']);
});
