import type { ServerResponse } from 'node:http';
import { pino } from 'pino';
import t from '@naru/testkit/tap';
import { configMaps, namespaces, networkPolicies, pods, type ConfigMap } from '@naru/api';
import { silentLogger } from '@naru/component';
import { FakeApiServer, settle, VirtualClock } from '@naru/testkit';
import { newCompactingTransform, RestClient, SharedInformerFactory } from '@naru/client';

function configMap(name: string, value: string): ConfigMap {
  return { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, namespace: 'default' }, data: { value } };
}

const namespace = 'default';

const respond = (response: ServerResponse, body: unknown): boolean =>
  response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(body)).writableEnded;

await t.test('an informer', async (t) => {
  await using server = new FakeApiServer();
  await using client = new RestClient(server.access);
  const clock = new VirtualClock();
  await using factory = new SharedInformerFactory({ client, clock, logger: silentLogger(), random: () => 0 });
  const informer = factory.informer(configMaps, { indexers: { value: ({ data }) => [data?.['value'] ?? ''] } });
  const events: string[] = [];
  informer.addHandlers({
    added: ({ metadata, data }) => events.push(`added ${metadata.name} ${data?.['value']}`),
    updated: ({ metadata, data }, old) =>
      events.push(`updated ${metadata.name} ${old.data?.['value']}->${data?.['value']}`),
    deleted: ({ metadata }) =>
      events.push(`deleted ${metadata.name} ${informer.get(namespace, metadata.name ?? '') === undefined}`),
  });
  const seen = async (...expected: readonly string[]): Promise<void> => {
    await settle();
    t.same(events.splice(0), expected);
  };
  const requests = (kind: 'list' | 'watch'): number =>
    server.requests.filter(({ method, query }) => method === 'GET' && query.has('watch') === (kind === 'watch')).length;
  const stop = new AbortController();

  await t.test('fills its cache from a list', async (t) => {
    await client.create(configMaps, configMap('a', '1'));
    await client.create(configMaps, configMap('b', '1'));
    t.notOk(informer.hasSynced);
    factory.start(stop.signal);
    await factory.synced();
    t.ok(informer.hasSynced);
    await seen('added a 1', 'added b 1');
    t.equal(server.requests.find(({ method }) => method === 'GET')?.query.get('resourceVersion'), '0');
  });

  await t.test('follows changes and keeps its indexes', async (t) => {
    await client.patch(configMaps, 'a', 'merge', { data: { value: '2' } }, { namespace });
    await client.create(configMaps, configMap('c', '2'));
    await client.delete(configMaps, 'b', { namespace });
    await seen('updated a 1->2', 'added c 2', 'deleted b true');
    t.same(
      informer.byIndex('value', '2').map(({ metadata }) => metadata.name),
      ['a', 'c'],
    );
    t.same(informer.byIndex('value', '1'), []);
    t.equal(informer.list('default').length, 2);
    t.equal(informer.list('other').length, 0);
    t.throws(() => informer.byIndex('nonsense', ''), /index nonsense does not exist/u);
  });

  await t.test('replays its cache to a handler that is added later', (t) => {
    const late: string[] = [];
    informer.addHandlers({ added: ({ metadata }) => late.push(metadata.name ?? '') });
    t.same(late, ['a', 'c']);
    t.end();
  });

  await t.test('resumes an ended watch from the last event or bookmark, without a new list', async (t) => {
    const lists = requests('list');
    await client.create(namespaces, { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'elsewhere' } });
    server.bookmark();
    const { revision } = server;
    await settle();
    const watches = requests('watch');
    server.endWatches();
    await settle();
    t.equal(requests('watch'), watches + 1);
    t.equal(server.requests.at(-1)?.query.get('resourceVersion'), String(revision));
    t.equal(server.requests.at(-1)?.query.get('allowWatchBookmarks'), 'true');
    t.equal(requests('list'), lists);
  });

  await t.test('relists after 410 and delivers the missed changes, including deletions', async (t) => {
    const lists = requests('list');
    server.reactor = (request, response) => {
      if (!request.query.has('watch')) return false;
      response.destroy();
      return true;
    };
    server.breakConnections();
    await settle();
    await client.delete(configMaps, 'c', { namespace });
    await client.create(configMaps, configMap('d', '4'));
    await client.patch(configMaps, 'a', 'merge', { data: { value: '3' } }, { namespace });
    t.same(events, []);
    server.compact();
    server.reactor = undefined;
    await clock.advance(60_000);
    await seen('updated a 2->3', 'added d 4', 'deleted c true');
    t.equal(requests('list'), lists + 1);
  });

  await t.test('backs off while the watch fails, without a relist', async (t) => {
    // A watch that ends at once would be a failure of its own.
    await clock.advance(1000);
    const lists = requests('list');
    let refused = 0;
    server.reactor = (request, response) => {
      if (!request.query.has('watch')) return false;
      refused++;
      response.writeHead(500).end('{}');
      return true;
    };
    server.endWatches();
    // Delays without jitter: 100 ms, 150 ms, 225 ms.
    await settle();
    t.equal(refused, 1);
    await clock.advance(99);
    t.equal(refused, 1);
    await clock.advance(1);
    t.equal(refused, 2);
    await clock.advance(149);
    t.equal(refused, 2);
    await clock.advance(1);
    t.equal(refused, 3);
    server.reactor = undefined;
    await clock.advance(225);
    await client.create(configMaps, configMap('e', '5'));
    await seen('added e 5');
    t.equal(requests('list'), lists);
  });

  await t.test('is shared between callers, and stops when its signal aborts', async (t) => {
    t.equal(factory.informer(configMaps), informer);
    t.not(factory.informer(configMaps, { namespace }), informer);
    await settle();
    t.equal(server.watchers, 1);
    stop.abort(new Error('stop'));
    await settle();
    t.equal(server.watchers, 0);
  });
});

await t.test('synced rejects with the signal of the informer that never synced', async (t) => {
  await using server = new FakeApiServer();
  server.reactor = (_request, response) => {
    response.writeHead(500).end('{}');
    return true;
  };
  await using client = new RestClient(server.access);
  await using factory = new SharedInformerFactory({
    client,
    clock: new VirtualClock(),
    logger: silentLogger(),
    random: () => 0,
  });
  const informer = factory.informer(configMaps);
  const stop = new AbortController();
  informer.start(stop.signal);
  const patience = new AbortController();
  const waiting = informer.synced({ signal: patience.signal });
  patience.abort(new Error('impatient'));
  await t.rejects(waiting, /impatient/u);
  const forever = informer.synced();
  stop.abort(new Error('stopped'));
  await t.rejects(forever, /stopped/u);
});

await t.test('an unserved resource syncs as empty, and is retried after 30 s', async (t) => {
  await using server = new FakeApiServer();
  let asked = 0;
  server.reactor = ({ path }, response) => {
    if (path === '/api/v1') return respond(response, { resources: [{ name: 'pods' }] });
    asked++;
    response.writeHead(404, { 'content-type': 'application/json' });
    const message = 'the server could not find the requested resource';
    response.end(JSON.stringify({ kind: 'Status', reason: 'NotFound', code: 404, message, details: {} }));
    return true;
  };
  await using client = new RestClient(server.access);
  const clock = new VirtualClock();
  await using factory = new SharedInformerFactory({ client, clock, logger: silentLogger(), random: () => 0 });
  const informer = factory.informer(configMaps);
  const stop = new AbortController();
  informer.start(stop.signal);
  await informer.synced();
  t.strictSame(informer.list(), []);
  await clock.advance(29_999);
  t.equal(asked, 1);
  server.reactor = undefined;
  await client.create(configMaps, configMap('a', '1'));
  await clock.advance(1);
  t.equal(informer.list().length, 1);
  stop.abort(new Error('stop'));
});

await t.test('a 404 counts as an empty list only if discovery confirms it', async (t) => {
  const groups = [{ versions: [{ groupVersion: 'networking.k8s.io/v1' }] }];
  const cases: [string, Record<string, unknown>, boolean][] = [
    ['a proxy without API servers', {}, false],
    [
      'a proxy that has recovered',
      { '/apis': { groups }, '/apis/networking.k8s.io/v1': { resources: [{ name: 'networkpolicies' }] } },
      false,
    ],
    ['a server without the group', { '/apis': { groups: [] } }, true],
    ['a server without the resource', { '/apis': { groups }, '/apis/networking.k8s.io/v1': { resources: [] } }, true],
  ];
  for (const [title, discovery, hasSynced] of cases) {
    await using server = new FakeApiServer();
    server.reactor = ({ path }, response) =>
      path in discovery
        ? respond(response, discovery[path])
        : response.writeHead(404).end('404 page not found').writableEnded;
    await using client = new RestClient(server.access);
    const clock = new VirtualClock();
    await using factory = new SharedInformerFactory({ client, clock, logger: silentLogger(), random: () => 0 });
    const informer = factory.informer(networkPolicies);
    informer.start(new AbortController().signal);
    await settle();
    t.equal(clock.pending, 1, 'the list will be retried');
    t.equal(informer.hasSynced, hasSynced, title);
  }
});

await t.test(
  'an object that makes a handler, index or transform throw is logged, and others are processed',
  async (t) => {
    await using server = new FakeApiServer();
    await using client = new RestClient(server.access);
    const logged: unknown[] = [];
    const logger = pino({ level: 'error' }, { write: (line) => logged.push(JSON.parse(line)) });
    await using factory = new SharedInformerFactory({ client, clock: new VirtualClock(), logger, random: () => 0 });
    const checked = (object: ConfigMap): ConfigMap => {
      if (object.metadata.name === 'bad') throw new TypeError('unexpected');
      return object;
    };
    const informer = factory.informer(configMaps, {
      transform: checked,
      indexers: { kind: (object) => [checked(object).kind] },
    });
    const added: unknown[] = [];
    informer.addHandlers({ added: (object) => added.push(checked(object).metadata.name) });
    for (const name of ['bad', 'good']) await client.create(configMaps, configMap(name, '1'));
    informer.start(new AbortController().signal);
    await informer.synced();
    t.same([added, informer.list().length, informer.byIndex('kind', 'ConfigMap').length], [['good'], 2, 1]);
    t.match(
      logged,
      ['transform', 'index', 'handler'].map((callback) => ({ callback, key: 'default/bad' })),
    );
  },
);

await t.test(
  'a scope gets the cache at its start and no events after its disposal, without another list',
  async (t) => {
    await using server = new FakeApiServer();
    await using client = new RestClient(server.access);
    await using factory = new SharedInformerFactory({
      client,
      clock: new VirtualClock(),
      logger: silentLogger(),
      random: () => 0,
    });
    await client.create(configMaps, configMap('a', '1'));
    const events: string[] = [];
    for (const name of ['first', 'second']) {
      await using scope = factory.scope();
      const informer = scope.informer(configMaps);
      informer.addHandlers({ added: ({ metadata }) => events.push(`${name} added ${metadata.name}`) });
      events.push(`${name} starts`);
      scope.start(new AbortController().signal);
      await scope.synced();
    }
    await client.create(configMaps, configMap('b', '1'));
    await settle();
    t.equal(factory.informer(configMaps).list().length, 2);
    t.strictSame(events, ['first starts', 'first added a', 'second starts', 'second added a']);
    t.equal(server.requests.filter(({ method, query }) => method === 'GET' && !query.has('watch')).length, 1);
  },
);

await t.test('compacted pods are complete, and share parts with other pods and their previous version', async (t) => {
  const clock = new VirtualClock();
  await using server = new FakeApiServer({ clock });
  await using client = new RestClient(server.access);
  const transform = newCompactingTransform();
  await using factory = new SharedInformerFactory({ client, clock, logger: silentLogger(), transform });
  const informer = factory.informer(pods);
  factory.start(new AbortController().signal);
  const namespace = 'default';
  for (const name of ['a', 'b']) {
    const spec = { hostname: name, containers: [{ name: 'main', image: 'web' }] };
    await client.create(pods, { apiVersion: 'v1', kind: 'Pod', metadata: { name, namespace }, spec });
  }
  await settle();
  const before = informer.get(namespace, 'a');
  const patched = await client.patch(pods, 'a', 'merge', { metadata: { labels: { x: 'y' } } }, { namespace });
  await settle();
  t.strictSame(informer.get(namespace, 'a'), patched);
  t.equal(informer.get(namespace, 'a')?.spec, before?.spec);
  t.equal(informer.get(namespace, 'b')?.spec?.containers, before?.spec?.containers);
});

await t.test('a large first list does not block the event loop, and is synced only when it is complete', async (t) => {
  await using server = new FakeApiServer();
  await using client = new RestClient(server.access);
  const items = Array.from({ length: 2500 }, (_, i) => configMap(`map-${i}`, ''));
  Object.assign(client, { list: async () => ({ metadata: { resourceVersion: '1' }, items }) });
  await using factory = new SharedInformerFactory({ client, clock: new VirtualClock(), logger: silentLogger() });
  const informer = factory.informer(configMaps);
  const atNextTurn = Promise.withResolvers();
  informer.addHandlers({
    added({ metadata }) {
      if (metadata.name === 'map-0')
        setImmediate(() => atNextTurn.resolve([informer.list().length, informer.hasSynced]));
    },
  });
  factory.start(new AbortController().signal);
  await factory.synced();
  t.equal(informer.list().length, 2500);
  t.strictSame(await atNextTurn.promise, [1000, false]);
});

for (const { title, afterMs, isPaged } of [
  { title: "a first list that the server's timeout cuts off is retried in pages", afterMs: 60_000, isPaged: true },
  { title: 'a first list that fails at once is retried without needing a quorum', afterMs: 0, isPaged: false },
])
  await t.test(title, async (t) => {
    await using server = new FakeApiServer();
    await using client = new RestClient(server.access);
    await client.create(configMaps, configMap('a', '1'));
    const clock = new VirtualClock();
    server.reactor = ({ query }, response) => {
      if (query.get('resourceVersion') !== '0') return false;
      response.writeHead(200, { 'content-type': 'application/json' }).write('{"items":[');
      clock.after(afterMs, () => response.destroy());
      return true;
    };
    await using factory = new SharedInformerFactory({ client, clock, logger: silentLogger(), random: () => 0 });
    const informer = factory.informer(configMaps);
    factory.start(new AbortController().signal);
    await settle();
    await clock.advance(afterMs + 1000);
    const retry = server.requests.filter(({ method }) => method === 'GET')[1];
    t.equal(retry?.query.get('resourceVersion') ?? '', isPaged ? '' : '0');
    t.equal(retry?.query.get('limit'), '500');
    t.equal(informer.list().length, isPaged ? 1 : 0);
  });
