// Controllers that watch discovered resources must not take "not discovered" or "not listed" for "no objects".
import t from '@naru/testkit/tap';
import {
  apiServices,
  configMaps,
  customResourceDefinitions,
  resourceQuotas,
  type KubeObject,
  type OwnerReference,
  type Resource,
  type Stored,
} from '@naru/api';
import type { FakeApiServer } from '@naru/testkit';
import { discover } from '../src/discovery.ts';
import { GarbageCollector } from '../src/garbage-collector/garbage-collector.ts';
import { ResourceQuotaController } from '../src/resourcequota/resource-quota-controller.ts';
import { Running, serveDiscovery } from './running.ts';

const widgets: Resource = { ...configMaps, group: 'example.com', resource: 'widgets', kind: 'Widget' };
const namespace = 'default';
const failures = { discovery: '/apis/example.com/v1', list: '/apis/example.com/v1/widgets' };

async function create(running: Running, resource: Resource, metadata: KubeObject['metadata'], more = {}) {
  const apiVersion = [resource.group, resource.version].filter((each) => each !== '').join('/');
  return await running.client.create(resource, { apiVersion, kind: resource.kind, metadata, ...more }, { namespace });
}

/** Serves widgets, except for one path. Returns a function that repairs it. */
function serveWidgets(server: FakeApiServer, failing: string): () => void {
  serveDiscovery(server, [configMaps, widgets]);
  const discovery = server.reactor;
  server.reactor = (request, response) =>
    request.method === 'GET' && request.path === failing
      ? response.writeHead(500).end().writableEnded
      : discovery?.(request, response) === true;
  return () => (server.reactor = discovery);
}

/** Lets time pass until the failing path has been requested three more times. */
async function untilRetried(running: Running, failing: string): Promise<void> {
  const count = (): number => running.server.requests.filter(({ path }) => path === failing).length;
  const before = count();
  await running.advanceUntil(() => count() >= before + 3);
}

for (const [request, failing] of Object.entries(failures)) {
  await t.test(
    `a dependent of a new custom resource is orphaned, not deleted, although its ${request} fails at first`,
    async (t) => {
      await using running = await Running.start(
        (context) => [new GarbageCollector(context)],
        {},
        (server) => serveDiscovery(server, [configMaps]),
      );
      const { client, server } = running;
      const repair = serveWidgets(server, failing);
      await create(running, customResourceDefinitions, { name: 'widgets.example.com' });
      await running.clock.advance(2000);
      const { metadata } = await create(running, configMaps, { name: 'owner', finalizers: ['orphan'] });
      const ownerReferences = [{ apiVersion: 'v1', kind: 'ConfigMap', name: 'owner', uid: metadata.uid }];
      await create(running, widgets, { name: 'dependent', ownerReferences });
      await client.delete(configMaps, 'owner', { namespace });
      await running.clock.advance(5000);
      t.equal((await client.list(configMaps)).items.length, 1, 'the owner waits');
      repair();
      await running.advanceUntil(async () => (await client.list(configMaps)).items.length === 0);
      t.same((await client.get(widgets, 'dependent', { namespace })).metadata.ownerReferences, []);
    },
  );

  await t.test(
    `a quota keeps its usage while the ${request} of a counted resource fails, and other quotas are served`,
    async (t) => {
      await using running = await Running.start((context) => [new ResourceQuotaController(context)]);
      const repair = serveWidgets(running.server, failing);
      const hard = { 'count/widgets.example.com': '2' };
      const used = async (name: string): Promise<string | undefined> =>
        Object.values((await running.client.get(resourceQuotas, name, { namespace })).status?.used ?? {})[0];
      await create(running, widgets, { name: 'a' });
      for (let i = 0; i < running.context.options.concurrentSyncs.resourceQuota; i++)
        await create(running, resourceQuotas, { name: `q${i}` }, { spec: { hard }, status: { hard, used: hard } });
      await create(running, resourceQuotas, { name: 'other' }, { spec: { hard: { configmaps: '1' } } });
      await untilRetried(running, failing);
      await running.advanceUntil(async () => (await used('other')) === '0');
      t.equal(await used('q0'), '2');
      repair();
      await running.advanceUntil(async () => (await used('q0')) === '1');
    },
  );
}

await t.test("discovery finds resources that are missing from their group's preferred version", async (t) => {
  await using running = await Running.start(() => []);
  const resources = [
    widgets,
    { ...widgets, version: 'v1alpha1' },
    { ...widgets, version: 'v1alpha1', resource: 'gadgets' },
  ];
  const versions = ['v1alpha1', 'v1'].map((version) => ({ groupVersion: `example.com/${version}`, version }));
  const groups = [{ name: 'example.com', versions, preferredVersion: versions[1] }];
  serveDiscovery(running.server, resources);
  const discovery = running.server.reactor;
  running.server.reactor = (request, response) =>
    request.path === '/apis'
      ? response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify({ groups })).writableEnded
      : discovery?.(request, response) === true;
  const found = await discover(running.client, { signal: new AbortController().signal });
  t.same(
    found.resources.map(({ resource, version }) => `${resource} ${version}`),
    ['widgets v1', 'gadgets v1alpha1'],
  );
});

/** Serves widgets only in `version`, and answers requests for another version as an API server does. */
function serveVersion(server: FakeApiServer, version: string): Resource {
  const served = { ...widgets, version };
  serveDiscovery(server, [configMaps, apiServices, served]);
  const discovery = server.reactor;
  server.reactor = (request, response) =>
    request.path.startsWith('/apis/example.com/') && !request.path.startsWith(`/apis/example.com/${version}`)
      ? response.writeHead(404).end('404 page not found').writableEnded
      : discovery?.(request, response) === true;
  return served;
}

const referenceTo = ({ apiVersion, kind, metadata: { name, uid } }: Stored): OwnerReference[] => [
  { apiVersion, kind, name, uid, blockOwnerDeletion: true },
];

async function configMapsLeft(running: Running): Promise<readonly string[]> {
  await running.clock.advance(120_000);
  return (await running.client.list(configMaps)).items.map(({ metadata }) => metadata.name);
}

const startCollector = async (prepare: (server: FakeApiServer) => unknown): Promise<Running> =>
  await Running.start((context) => [new GarbageCollector(context)], {}, prepare);

await t.test('a 404 for a version that is no longer served does not prove that an owner is absent', async (t) => {
  await using running = await startCollector((server) => serveVersion(server, 'v1'));
  const owner = await create(running, serveVersion(running.server, 'v2'), { name: 'owner' });
  const absent = { apiVersion: 'v1', kind: 'ConfigMap', name: 'absent', uid: 'absent' };
  await create(running, configMaps, { name: 'dependent', ownerReferences: [absent, ...referenceTo(owner)] });
  t.same(await configMapsLeft(running), ['dependent']);
  t.same(
    (await running.client.get(configMaps, 'dependent', { namespace })).metadata.ownerReferences,
    referenceTo(owner),
  );
});

await t.test('objects that are deleted between the watches of two versions are noticed', async (t) => {
  await using running = await startCollector((server) => serveVersion(server, 'v1'));
  const { client, server } = running;
  const owner = await create(running, widgets, { name: 'owner' });
  await create(running, configMaps, { name: 'dependent', ownerReferences: referenceTo(owner) });
  const blocked = await create(running, configMaps, { name: 'blocked', finalizers: ['foregroundDeletion'] });
  const finalizers = ['example.com/hold'];
  await create(running, widgets, { name: 'blocker', finalizers, ownerReferences: referenceTo(blocked) });
  await client.delete(configMaps, 'blocked', { namespace });
  t.same((await configMapsLeft(running)).toSorted(), ['blocked', 'dependent']);

  // The fake server stores each version separately, so v2 has neither widget.
  serveVersion(server, 'v2');
  server.endWatches();
  t.same(await configMapsLeft(running), []);
});

await t.test("the garbage collector watches the resources of a new APIService's server", async (t) => {
  await using running = await startCollector((server) => serveDiscovery(server, [configMaps, apiServices]));
  const { client, server } = running;
  serveVersion(server, 'v1');
  await create(running, apiServices, { name: 'v1.example.com' });
  const ownerReferences = referenceTo(await create(running, configMaps, { name: 'owner' }));
  await create(running, widgets, { name: 'dependent', ownerReferences });
  await client.delete(configMaps, 'owner', { namespace });
  await running.clock.advance(60_000);
  t.same((await client.list(widgets)).items, []);
});

await t.test('APIServices that are cached at the start cause no second discovery', async (t) => {
  await using running = await Running.start(({ informers }) => {
    informers.informer(apiServices, { metadataOnly: true });
    informers.informer(customResourceDefinitions, { metadataOnly: true });
    return [];
  });
  serveDiscovery(running.server, [configMaps, apiServices]);
  await create(running, apiServices, { name: 'v1.example.org' });
  await running.clock.settle();
  await using collector = new GarbageCollector(running.context);
  const stop = new AbortController();
  using _ = { [Symbol.dispose]: () => stop.abort() };
  collector.start(stop.signal);
  const discoveries = (): number => running.server.requests.filter(({ path }) => path === '/apis').length;
  await running.clock.advance(60_000);
  t.equal(discoveries(), 1);
  await create(running, apiServices, { name: 'v1.example.com' });
  await running.clock.advance(60_000);
  t.equal(discoveries(), 2, 'a new one does');
});

await t.test('a slow discovery does not stop the watch of a resource that a later one has found', async (t) => {
  await using running = await startCollector((server) => serveDiscovery(server, [configMaps]));
  const { client, clock, server } = running;
  const held = Promise.withResolvers<() => void>();
  server.reactor = ({ path }, response) => {
    if (path !== '/apis') return false;
    held.resolve(() => response.writeHead(200, { 'content-type': 'application/json' }).end('{"groups":[]}'));
    return true;
  };
  await create(running, customResourceDefinitions, { name: 'gadgets.example.org' });
  await clock.advance(1000);
  const answer = await held.promise;
  serveVersion(server, 'v1');
  await create(running, customResourceDefinitions, { name: 'widgets.example.com' });
  await clock.advance(1000);
  answer();
  await clock.settle();
  const ownerReferences = [{ apiVersion: 'v1', kind: 'ConfigMap', name: 'absent', uid: 'absent' }];
  await create(running, widgets, { name: 'dependent', ownerReferences });
  await clock.advance(60_000);
  t.same((await client.list(widgets)).items, []);
});
