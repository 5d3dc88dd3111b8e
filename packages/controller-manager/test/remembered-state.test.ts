// What a controller keeps in memory must not outlive the object or the write that it describes.
import assert from 'node:assert/strict';
import t from '@naru/testkit/tap';
import {
  apiVersionOf,
  configMaps,
  endpointSlices,
  jobs,
  nodes,
  parseCidr,
  pods,
  replicaSets,
  services,
  statefulSets,
  wellKnownLabels,
  type Resource,
} from '@naru/api';
import { settle } from '@naru/testkit';
import { EndpointSliceController } from '../src/endpointslice/endpoint-slice-controller.ts';
import { SliceTracker } from '../src/endpointslice/slice-tracker.ts';
import { GarbageCollector } from '../src/garbage-collector/garbage-collector.ts';
import { JobController } from '../src/job/job-controller.ts';
import { NodeIpamController } from '../src/node-ipam/node-ipam-controller.ts';
import { replicaSetKind } from '../src/replicaset/replica-kind.ts';
import { ReplicaSetController } from '../src/replicaset/replica-set-controller.ts';
import { ServiceLbController } from '../src/service-lb/service-lb-controller.ts';
import { StatefulSetController } from '../src/statefulset/stateful-set-controller.ts';
import { Running, serveDiscovery } from './running.ts';

const namespace = 'default';
const labels = { app: 'a' };
const MINUTE_MS = 60_000;

/** Makes changes whose events are lost, along with any withheld ones. The informers see only the result, in a new list. */
async function unwatched({ server, clock }: Running, change: () => Promise<unknown>): Promise<void> {
  const { reactor } = server;
  server.reactor = (request, response) =>
    request.query.has('watch') ? response.writeHead(500).end().writableEnded : (reactor?.(request, response) ?? false);
  server.endWatches();
  await change();
  await settle();
  server.releaseWatches();
  server.compact();
  server.reactor = reactor;
  await clock.advance(MINUTE_MS);
}

/** Makes a change, and lets the controllers react to it. The events of their writes are withheld. */
async function withUnseenReaction({ server }: Running, change: () => Promise<unknown>): Promise<void> {
  server.holdWatches();
  await change();
  server.releaseWatches();
  server.holdWatches();
  await settle();
}

async function create({ client }: Running, resource: Resource, spec: object): Promise<string> {
  const metadata = { name: 'a', ...(resource.namespaced && { namespace }) };
  const object = { apiVersion: apiVersionOf(resource), kind: resource.kind, metadata, spec };
  return (await client.create(resource, object)).metadata.uid;
}

async function deleteAll({ client }: Running, resource: Resource): Promise<void> {
  for (const { metadata } of (await client.list(resource)).items) {
    await client.patch(resource, metadata.name, 'merge', { metadata: { finalizers: null } }, { namespace });
    await client.delete(resource, metadata.name, { namespace });
  }
}

for (const resource of [jobs, replicaSets, statefulSets] as readonly Resource[]) {
  const template = { metadata: { labels }, spec: { containers: [{ name: 'c', image: 'i' }] } };
  const spec = { replicas: 1, parallelism: 1, completions: 1, selector: { matchLabels: labels }, template };
  const start = async (): Promise<Running> => {
    const running = await Running.start((context) => [
      new JobController(context),
      new ReplicaSetController(context, replicaSetKind, 1),
      new StatefulSetController(context),
    ]);
    await withUnseenReaction(running, async () => await create(running, resource, spec));
    assert.equal((await running.pods()).length, 1);
    return running;
  };

  await t.test(`a ${resource.kind} does not inherit the expectations of a predecessor with its name`, async (t) => {
    await using running = await start();
    await unwatched(running, async () => {
      await deleteAll(running, pods);
      await deleteAll(running, resource);
      await create(running, resource, spec);
    });
    t.equal((await running.pods()).length, 1);
  });

  await t.test(`a ${resource.kind} replaces a pod that it never observed, once its expectations expire`, async (t) => {
    await using running = await start();
    await unwatched(running, async () => await deleteAll(running, pods));
    await running.clock.advance(5 * MINUTE_MS);
    t.equal((await running.pods()).length, 1);
  });

  if (resource === jobs)
    await t.test('a Job does not inherit the backoff of a predecessor with its name', async (t) => {
      await using running = await start();
      running.server.releaseWatches();
      for (const pod of await running.pods()) await running.end(pod, 1);
      await running.clock.advance(2000);
      running.server.holdWatches();
      await deleteAll(running, jobs);
      await create(running, jobs, spec);
      running.server.releaseWatches();
      await running.clock.advance(2000);
      t.equal((await running.pods()).length, 2);
    });
}

await t.test('the EndpointSlice tracker detects a stale cache', async (t) => {
  await using running = await Running.start(({ informers }) => {
    informers.informer(endpointSlices);
    return [];
  });
  const { client, server, context } = running;
  const tracker = new SliceTracker(context.informers.informer(endpointSlices), 'test', () => {});
  server.holdWatches();
  const slice = await client.create(endpointSlices, {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: 'a', namespace: 'default' },
    addressType: 'IPv4',
    endpoints: [],
  });
  tracker.written('default/web', slice);
  t.ok(tracker.isStale('default/web', []));
  server.releaseWatches();
  await running.clock.advance(1);
  t.notOk(tracker.isStale('default/web', [slice]));
  tracker.deleted('default/web', slice.metadata.uid);
  t.ok(tracker.isStale('default/web', [slice]));
  t.notOk(tracker.isStale('default/web', []));
});

const serviceSpec = { type: 'LoadBalancer', selector: labels, ipFamilies: ['IPv4'], ports: [{ port: 80 }] };

await t.test('an EndpointSlice that is deleted before it was observed is replaced', async (t) => {
  await using running = await Running.start((context) => [new EndpointSliceController(context)]);
  await withUnseenReaction(running, async () => await create(running, services, serviceSpec));
  await unwatched(running, async () => await deleteAll(running, endpointSlices));
  t.equal((await running.client.list(endpointSlices)).items.length, 1);
});

await t.test('an EndpointSlice that another manager takes over is replaced', async (t) => {
  await using running = await Running.start((context) => [new EndpointSliceController(context)]);
  const { client, clock } = running;
  await create(running, services, serviceSpec);
  await clock.advance(MINUTE_MS);
  const [slice] = (await client.list(endpointSlices)).items;
  const metadata = { labels: { [wellKnownLabels.endpointSliceManagedBy]: 'other' } };
  await client.patch(endpointSlices, slice?.metadata.name ?? '', 'merge', { metadata }, { namespace });
  await settle();
  t.equal((await client.list(endpointSlices)).items.length, 2);
});

await t.test('a load balancer address that is removed before it was observed is allocated again', async (t) => {
  const cidrs = [parseCidr('127.9.0.0/24') ?? assert.fail()];
  await using running = await Running.start((context) => [new ServiceLbController(context, cidrs)]);
  const { client } = running;
  await withUnseenReaction(running, async () => await create(running, services, serviceSpec));
  const status = { loadBalancer: null };
  await unwatched(
    running,
    async () => await client.patch(services, 'a', 'merge', { status }, { namespace, subresource: 'status' }),
  );
  t.equal((await client.get(services, 'a', { namespace })).status?.loadBalancer?.ingress?.length, 1);
});

await t.test('the pod CIDR of a node that is replaced between two lists is released', async (t) => {
  await using running = await Running.start((context) => [new NodeIpamController(context)], {
    clusterCidr: '10.1.0.0/24',
  });
  await create(running, nodes, {});
  await settle();
  await unwatched(running, async () => {
    await running.client.delete(nodes, 'a');
    await create(running, nodes, {});
  });
  t.equal((await running.client.get(nodes, 'a')).spec?.podCIDR, '10.1.0.0/24');
});

await t.test('a pod CIDR is not given to a second node after a patch whose response is lost', async (t) => {
  await using running = await Running.start((context) => [new NodeIpamController(context)], {
    clusterCidr: '10.1.0.0/24',
  });
  const { client, server, clock } = running;
  server.reactor = ({ method, body }, response) => {
    if (method !== 'PATCH') return false;
    server.reactor = undefined;
    void client.patch(nodes, 'a', 'merge', body).then(() => response.writeHead(504).end());
    return true;
  };
  await create(running, nodes, {});
  await settle();
  await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'b' } });
  await clock.advance(MINUTE_MS);
  t.same(
    (await client.list(nodes)).items.map(({ spec }) => spec?.podCIDR),
    ['10.1.0.0/24', undefined],
  );
});

for (const finalizer of ['foregroundDeletion', 'orphan'])
  await t.test(`the finalizer ${finalizer} is removed again if it returns between two lists`, async (t) => {
    await using running = await Running.start(
      (context) => [new GarbageCollector(context)],
      {},
      (server) => serveDiscovery(server, [configMaps]),
    );
    const { client } = running;
    const metadata = { name: 'a', namespace, finalizers: ['example.com/hold', finalizer] };
    await client.create(configMaps, { apiVersion: 'v1', kind: 'ConfigMap', metadata });
    await withUnseenReaction(running, async () => await client.delete(configMaps, 'a', { namespace }));
    await unwatched(running, async () => await client.patch(configMaps, 'a', 'merge', { metadata }, { namespace }));
    t.same((await client.get(configMaps, 'a', { namespace })).metadata.finalizers, ['example.com/hold']);
  });
