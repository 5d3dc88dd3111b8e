// Controllers that watch discovered resources must not take "not discovered" or "not listed" for "no objects".
import t from 'tap';
import { configMaps, customResourceDefinitions, resourceQuotas, type KubeObject, type Resource } from '@naru/api';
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

for (const [what, failing] of Object.entries(failures)) {
  await t.test(
    `a dependent of a new custom resource is orphaned, not deleted, although its ${what} fails at first`,
    async (t) => {
      await using running = await Running.start(
        (context) => [new GarbageCollector(context)],
        {},
        (server) => serveDiscovery(server, [configMaps]),
      );
      const { client, server } = running;
      const repair = serveWidgets(server, failing);
      await create(running, customResourceDefinitions, { name: 'widgets.example.com' });
      await untilRetried(running, failing);
      const { metadata } = await create(running, configMaps, { name: 'owner', finalizers: ['orphan'] });
      const ownerReferences = [{ apiVersion: 'v1', kind: 'ConfigMap', name: 'owner', uid: metadata.uid }];
      await create(running, widgets, { name: 'dependent', ownerReferences });
      await client.delete(configMaps, 'owner', { namespace });
      await untilRetried(running, failing);
      t.equal((await client.list(configMaps)).items.length, 1, 'the owner waits');
      repair();
      await running.advanceUntil(async () => (await client.list(configMaps)).items.length === 0);
      t.same((await client.get(widgets, 'dependent', { namespace })).metadata.ownerReferences, []);
    },
  );

  await t.test(
    `a quota keeps its usage while the ${what} of a counted resource fails, and other quotas are served`,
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
