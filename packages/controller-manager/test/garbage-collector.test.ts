import t from '@naru/testkit/tap';
import {
  apiVersionOf,
  configMaps,
  customResourceDefinitions,
  deployments,
  isNotFound,
  namespaces,
  newControllerRef,
  newModifiedConflict,
  pods,
  replicaSets,
  secrets,
  type KubeObject,
  type ObjectMeta,
  type OwnerReference,
  type Resource,
} from '@naru/api';
import { settle, type FakeApiServer } from '@naru/testkit';
import {
  blockingDependents,
  ObjectGraph,
  type GraphChanges,
  type GraphNode,
} from '../src/garbage-collector/plan/graph.ts';
import { GarbageCollector } from '../src/garbage-collector/garbage-collector.ts';
import { planDependent, type OwnerState } from '../src/garbage-collector/plan.ts';
import { Running, serveDiscovery } from './running.ts';

function owner(uid: string, blockOwnerDeletion = false): OwnerReference {
  return { apiVersion: 'apps/v1', kind: 'ReplicaSet', name: uid, uid, blockOwnerDeletion };
}

function observe(
  graph: ObjectGraph,
  uid: string,
  metadata: ObjectMeta = {},
  resource: Resource = pods,
): { del: string[]; orphan: string[] } {
  return names(graph.observe({ resource, metadata: { name: uid, namespace: 'default', uid, ...metadata } }));
}

const names = ({ attemptToDelete, attemptToOrphan }: GraphChanges): { del: string[]; orphan: string[] } => ({
  del: attemptToDelete.map(({ uid }) => uid).sort(),
  orphan: attemptToOrphan.map(({ uid }) => uid).sort(),
});
const nothing = { del: [], orphan: [] };
const deletionTimestamp = '2026-01-01T00:00:00Z';

await t.test('the ownership graph', async (t) => {
  await t.test('adds a virtual node for an unseen owner, and queues it for verification', (t) => {
    const graph = new ObjectGraph();
    t.same(observe(graph, 'pod', { ownerReferences: [owner('rs')] }), { del: ['rs'], orphan: [] });
    t.match(graph.get('rs'), {
      virtual: true,
      kind: 'ReplicaSet',
      apiVersion: 'apps/v1',
      namespace: 'default',
      name: 'rs',
    });
    t.same(observe(graph, 'rs', {}, replicaSets), nothing);
    t.equal(graph.get('rs')?.virtual, false);
    t.equal(graph.get('rs')?.dependents.size, 1, 'the owner keeps its dependents once it is observed');
    t.end();
  });

  await t.test('queues the dependents of a deleted owner', (t) => {
    const graph = new ObjectGraph();
    observe(graph, 'rs', {}, replicaSets);
    observe(graph, 'a', { ownerReferences: [owner('rs')] });
    observe(graph, 'b', { ownerReferences: [owner('rs')] });
    t.same(names(graph.remove('rs')), { del: ['a', 'b'], orphan: [] });
    t.same(names(graph.remove('rs')), nothing);
    t.end();
  });

  await t.test('follows owner references as they change, and forgets virtual owners', (t) => {
    const graph = new ObjectGraph();
    observe(graph, 'a', { ownerReferences: [owner('x'), owner('y')] });
    observe(graph, 'a', { ownerReferences: [owner('y')] });
    t.equal(graph.get('x'), undefined);
    t.equal(graph.get('y')?.dependents.size, 1);
    graph.remove('a');
    t.equal(graph.size, 0);
    t.end();
  });

  await t.test('foreground deletion queues the dependents, then the owner', (t) => {
    const graph = new ObjectGraph();
    observe(graph, 'rs', {}, replicaSets);
    observe(graph, 'a', { ownerReferences: [owner('rs', true)] });
    observe(graph, 'b', { ownerReferences: [owner('rs')] });
    const going = { deletionTimestamp, finalizers: ['foregroundDeletion'] };
    t.same(observe(graph, 'rs', going, replicaSets), { del: ['a', 'b', 'rs'], orphan: [] });
    t.same(observe(graph, 'rs', going, replicaSets), { del: ['rs'], orphan: [] }, 'an update queues only the owner');
    const node = graph.get('rs');
    t.same(node === undefined ? [] : blockingDependents(node).map(({ uid }) => uid), ['a']);
    t.same(
      observe(graph, 'c', { ownerReferences: [owner('rs', true)] }),
      { del: ['c'], orphan: [] },
      'a dependent that appears later is deleted too',
    );
    t.same(
      observe(graph, 'c', { ownerReferences: [owner('rs')] }),
      { del: ['rs'], orphan: [] },
      'the owner is queued when a dependent stops blocking it',
    );
    t.same(names(graph.remove('a')), { del: ['rs'], orphan: [] });
    t.end();
  });

  await t.test('orphan deletion queues the owner at each update', (t) => {
    const graph = new ObjectGraph();
    observe(graph, 'rs', { finalizers: ['orphan'] }, replicaSets);
    const going = { deletionTimestamp, finalizers: ['orphan'] };
    t.same(observe(graph, 'rs', going, replicaSets), { del: [], orphan: ['rs'] });
    t.same(observe(graph, 'rs', going, replicaSets), { del: [], orphan: ['rs'] });
    t.end();
  });
});

await t.test('an owner reference whose UID belongs to another name, kind or namespace', async (t) => {
  const metadata = (name: string, reference: OwnerReference): ObjectMeta => ({ name, ownerReferences: [reference] });
  const misnamed = { ...owner('rs'), name: 'other' };

  await t.test('is verified, whichever object is observed first', (t) => {
    const graph = new ObjectGraph();
    observe(graph, 'rs', {}, replicaSets);
    t.same(observe(graph, 'good', metadata('good', owner('rs'))).del, []);
    t.same(observe(graph, 'bad', metadata('bad', misnamed)).del, ['bad']);
    const later = new ObjectGraph();
    observe(later, 'bad', metadata('bad', misnamed));
    observe(later, 'good', metadata('good', owner('rs')));
    t.same(observe(later, 'rs', {}, replicaSets).del, ['bad']);
    t.end();
  });

  await t.test('deletes only the dependents that refer to the absent identity', (t) => {
    const graph = new ObjectGraph();
    observe(graph, 'bad', metadata('bad', misnamed));
    observe(graph, 'good', metadata('good', owner('rs')));
    const asked = { uid: 'rs', apiVersion: 'apps/v1', kind: 'ReplicaSet', namespace: 'default', name: 'other' };
    t.same(names(graph.absent(asked)).del, ['bad', 'rs'], 'the other identity is queued for verification');
    t.match(graph.get('rs'), { name: 'rs', virtual: true });
    observe(graph, 'rs', {}, replicaSets);
    t.same(names(graph.absent(asked)).del, [], 'an observed owner stays');
    t.same(names(graph.remove('rs')).del, ['good']);
    t.end();
  });

  await t.test('is reported if it crosses namespaces', (t) => {
    const graph = new ObjectGraph();
    observe(graph, 'rs', {}, replicaSets);
    const resource = namespaces;
    const reference = owner('rs');
    const seen = graph.observe({ resource, metadata: { name: 'n', uid: 'n', ownerReferences: [reference] } });
    t.match(seen.crossNamespaceReferences, [{ dependent: { uid: 'n' }, reference: { uid: 'rs' } }]);
    t.end();
  });
});

for (const [when, path] of [
  ['listed at the start', '/apis/example.com/v1/widgets'],
  ['discovered at the start', '/apis/example.com/v1'],
  ['listed later', '/apis/example.com/v1/widgets'],
  ['discovered later', '/apis/example.com/v1'],
] as const)
  await t.test(`a custom resource that cannot be ${when} delays the garbage collector once, by 30 s`, async (t) => {
    const widgets: Resource = { ...configMaps, group: 'example.com', resource: 'widgets', kind: 'Widget' };
    const serveBroken = (server: FakeApiServer): void => {
      serveDiscovery(server, [configMaps, widgets]);
      const discovery = server.reactor;
      server.reactor = (request, response) =>
        request.path === path ? response.writeHead(500).end().writableEnded : (discovery?.(request, response) ?? false);
    };
    await using running = await Running.start(
      (context) => [new GarbageCollector(context)],
      {},
      (server) => (when.endsWith('later') ? serveDiscovery(server, [configMaps]) : serveBroken(server)),
    );
    const { client, clock } = running;
    const create = async (resource: Resource, metadata: ObjectMeta): Promise<unknown> =>
      await client.create(resource, { apiVersion: apiVersionOf(resource), kind: resource.kind, metadata });
    const orphan = async (): Promise<void> => {
      await create(configMaps, { name: 'orphaning', namespace: 'default', finalizers: ['orphan'] });
      await client.delete(configMaps, 'orphaning', { namespace: 'default' });
    };
    const left = async (afterMs: number): Promise<string> => {
      await clock.advance(afterMs);
      return (await client.list(configMaps)).items.map(({ metadata }) => metadata.name).join();
    };
    serveBroken(running.server);
    await create(customResourceDefinitions, { name: 'widgets.example.com' });
    const ownerReferences = [{ apiVersion: 'v1', kind: 'ConfigMap', name: 'gone', uid: 'gone' }];
    await create(configMaps, { name: 'dependent', namespace: 'default', ownerReferences });
    await settle();
    await orphan();
    t.equal(await left(31_000), '');
    await create(customResourceDefinitions, { name: 'others.example.com' });
    await orphan();
    t.equal(await left(1000), '');
  });

await t.test('the garbage collector', async (t) => {
  const widgets: Resource = { ...configMaps, group: 'example.com', resource: 'widgets', kind: 'Widget' };
  const unwatchable: Resource = { ...configMaps, resource: 'gadgets', kind: 'Gadget', verbs: ['get', 'delete'] };
  const resources = [configMaps, namespaces, secrets, widgets, unwatchable];
  await using running = await Running.start(
    (context) => [new GarbageCollector(context)],
    {},
    (server) => serveDiscovery(server, resources),
  );
  const { client } = running;
  const exists = async (resource: Resource, name: string): Promise<boolean> => {
    const options = resource.namespaced ? { namespace: 'default' } : {};
    return await client.get(resource, name, options).then(
      () => true,
      (error: unknown) => {
        if (isNotFound(error)) return false;
        throw error;
      },
    );
  };
  const configMap = async (name: string, ownerReferences: OwnerReference[] = []): Promise<KubeObject> =>
    await client.create(configMaps, {
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name, namespace: 'default', ownerReferences },
    });
  const reference = (to: KubeObject, facts: Partial<OwnerReference> = {}): OwnerReference => ({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    name: to.metadata.name ?? '',
    uid: to.metadata.uid ?? '',
    ...facts,
  });

  await t.test('deletes the dependent of a deleted owner without reading it', async (t) => {
    await configMap('unread', [reference(await configMap('first-owner'))]);
    await settle();
    await client.delete(configMaps, 'first-owner', { namespace: 'default' });
    await settle();
    t.same(
      running.server.requests.filter(({ path }) => path.endsWith('/unread')).map(({ method }) => method),
      ['DELETE'],
    );
  });

  await t.test('reads a dependent first if its API server may ignore preconditions', async (t) => {
    const ownerReferences = [reference(await configMap('widget-owner'))];
    const metadata = { name: 'extension', namespace: 'default', ownerReferences };
    await client.create(widgets, { apiVersion: 'example.com/v1', kind: 'Widget', metadata });
    await settle();
    await client.delete(configMaps, 'widget-owner', { namespace: 'default' });
    await settle();
    t.same(
      running.server.requests.filter(({ path }) => path.endsWith('/extension')).map(({ method }) => method),
      ['GET', 'DELETE'],
    );
  });

  await t.test('keeps a dependent that has a new owner which the cache does not show yet', async (t) => {
    const heir = await configMap('heir');
    await configMap('adopted', [reference(await configMap('second-owner'))]);
    await settle();
    const { server } = running;
    server.holdWatches();
    await client.delete(configMaps, 'second-owner', { namespace: 'default' });
    server.releaseWatches();
    server.holdWatches();
    const patch = { metadata: { ownerReferences: [reference(heir)] } };
    await client.patch(configMaps, 'adopted', 'merge', patch, { namespace: 'default' });
    await settle();
    server.releaseWatches();
    t.ok(server.requests.some(({ method, path }) => method === 'DELETE' && path.endsWith('/adopted')));
    t.ok(await exists(configMaps, 'adopted'));
  });

  await t.test('deletes a dependent whose resourceVersion changes all the time', async (t) => {
    await configMap('busy', [reference(await configMap('third-owner'))]);
    await settle();
    const { server } = running;
    const discovery = server.reactor;
    server.reactor = (request, response) =>
      request.method === 'DELETE' && JSON.stringify(request.body ?? '').includes('resourceVersion')
        ? response
            .writeHead(409, { 'content-type': 'application/json' })
            .end(JSON.stringify(newModifiedConflict(configMaps, 'busy').status)).writableEnded
        : discovery?.(request, response) === true;
    await client.delete(configMaps, 'third-owner', { namespace: 'default' });
    await settle();
    server.reactor = discovery;
    t.notOk(await exists(configMaps, 'busy'));
  });

  await t.test('notices the deletion of an owner that cannot be watched', async (t) => {
    const metadata = { name: 'gadget', namespace: 'default' };
    const owner = await client.create(unwatchable, { apiVersion: 'v1', kind: 'Gadget', metadata });
    await configMap('part', [reference(owner, { kind: 'Gadget' })]);
    await settle();
    await client.delete(unwatchable, 'gadget', { namespace: 'default' });
    await running.clock.advance(30_000);
    t.notOk(await exists(configMaps, 'part'));
  });

  await t.test('keeps a cluster-scoped object with a namespaced owner, and records an event', async (t) => {
    const owner = await configMap('owner');
    await configMap('sibling', [reference(owner)]);
    await client.create(namespaces, {
      apiVersion: 'v1',
      kind: 'Namespace',
      metadata: { name: 'cluster-scoped', ownerReferences: [reference(owner)] },
    });
    await settle();
    t.ok((await running.reasons('cluster-scoped')).includes('OwnerRefInvalidNamespace'));
    await client.delete(configMaps, 'owner', { namespace: 'default' });
    await settle();
    t.notOk(await exists(configMaps, 'sibling'));
    t.ok(await exists(namespaces, 'cluster-scoped'));
  });

  await t.test('deletes a dependent whose reference has a live UID but the wrong name or kind', async (t) => {
    const owner = await configMap('living');
    await configMap('good', [reference(owner)]);
    await configMap('misnamed', [reference(owner, { name: 'nobody' })]);
    await configMap('other-kind', [reference(owner, { kind: 'Secret' })]);
    await settle();
    t.notOk(await exists(configMaps, 'misnamed'));
    t.notOk(await exists(configMaps, 'other-kind'));
    t.ok(await exists(configMaps, 'good'));
  });
});

await t.test('a dependent is kept, patched or deleted according to the states of its owners', (t) => {
  const node = (dependents: readonly Partial<GraphNode>[] = []): GraphNode =>
    ({ uid: 'a', dependents: new Set(dependents) }) as unknown as GraphNode;
  const [x, y] = [owner('x', true), owner('y')];
  const states = (states: { x?: OwnerState; y?: OwnerState }): ReadonlyMap<OwnerReference, OwnerState> =>
    new Map([
      [x, states.x ?? 'solid'],
      [y, states.y ?? 'solid'],
    ]);
  t.same(planDependent(node(), {}, states({})), { type: 'keep' });
  t.same(planDependent(node(), { ownerReferences: [x] }, states({ x: 'solid' })), { type: 'keep' });
  t.same(
    planDependent(node(), { ownerReferences: [x, y] }, states({ x: 'dangling', y: 'solid' })),
    { type: 'dropOwners', ownerReferences: [y] },
    'another owner is left',
  );
  const background = { type: 'delete', propagationPolicy: 'Background', unblock: undefined };
  t.same(planDependent(node(), { ownerReferences: [x, y] }, states({ x: 'dangling', y: 'dangling' })), background);
  t.same(
    planDependent(node(), { ownerReferences: [x] }, states({ x: 'waiting' })),
    background,
    'a dependent without dependents is deleted in the background',
  );
  t.match(planDependent(node(), { ownerReferences: [x], finalizers: ['orphan'] }, states({ x: 'dangling' })), {
    propagationPolicy: 'Orphan',
  });
  t.match(
    planDependent(node([{}]), { ownerReferences: [x] }, states({ x: 'waiting' })),
    { propagationPolicy: 'Foreground', unblock: undefined },
    'a dependent with dependents is deleted in the foreground',
  );
  t.match(
    planDependent(
      node([{ metadata: { name: 'b', uid: 'b', deletionTimestamp, finalizers: ['foregroundDeletion'] } }]),
      { ownerReferences: [x] },
      states({ x: 'waiting' }),
    ),
    { propagationPolicy: 'Foreground', unblock: [{ uid: 'x', blockOwnerDeletion: false }] },
    'a cycle is broken by unblocking the owner references',
  );
  t.end();
});

await t.test("a controller reference has its owner's API version, kind, name and UID", (t) => {
  t.match(newControllerRef({ metadata: { name: 'd', uid: 'u' } }, deployments), {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    name: 'd',
    uid: 'u',
  });
  t.end();
});

await t.test(
  'when its last dependent is deleted, an observed owner stays in the graph and a virtual one goes',
  async (t) => {
    const graph = new ObjectGraph();
    const ownerReferences = ['observed', 'virtual'].map((uid) => ({ apiVersion: 'v1', kind: 'Pod', name: uid, uid }));
    graph.observe({ resource: pods, metadata: { name: 'observed', uid: 'observed', namespace: 'ns' } });
    for (const uid of ['a', 'b'])
      graph.observe({ resource: pods, metadata: { name: uid, uid, namespace: 'ns', ownerReferences } });
    const owners = (): string[] => ownerReferences.flatMap(({ uid }) => graph.get(uid)?.uid ?? []);
    graph.remove('a');
    t.same(owners(), ['observed', 'virtual']);
    graph.remove('b');
    t.same(owners(), ['observed']);
  },
);
