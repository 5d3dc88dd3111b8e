// Controllers that find resources by discovery, when a CRD changes what it serves.
import t, { containing } from '@naru/testkit/tap';
import {
  configMaps,
  customResourceDefinitions,
  horizontalPodAutoscalers,
  namespaces,
  resourceQuotas,
  type KubeObject,
  type OwnerReference,
  type Resource,
} from '@naru/api';
import { RestClient } from '@naru/client';
import { start } from '@naru/embedded';
import { testEnvironment } from '@naru/testkit';

await using cluster = await start({ nodes: 0, time: 'frozen', seed: 1 }, testEnvironment());
await using client = new RestClient(cluster.api);
const namespace = 'default';

/** Applies the CRD of `group` so that it serves only `version`. v1 stays the storage version. */
async function serve(group: string, version: 'v1' | 'v2', subresources = {}): Promise<Resource> {
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
  const versions = ['v1', 'v2'].map((name) => ({
    name,
    served: name === version,
    storage: name === 'v1',
    schema,
    subresources,
  }));
  const name = `widgets.${group}`;
  const definition = {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name },
    spec: { group, scope: 'Namespaced', names: { plural: 'widgets', kind: 'Widget' }, versions },
  };
  await client.patch(customResourceDefinitions, name, 'apply', definition, { fieldManager: 'test' });
  await cluster.settle();
  return { ...configMaps, group, version, resource: 'widgets', kind: 'Widget' };
}

/** Creates an object, and returns a reference to it. */
async function create(resource: Resource, metadata: KubeObject['metadata'], rest = {}): Promise<OwnerReference> {
  const { group, version, kind } = resource;
  const apiVersion = group === '' ? version : `${group}/${version}`;
  const object = { apiVersion, kind, metadata: { namespace, ...metadata }, ...rest };
  const { name, uid } = (await client.create(resource, object)).metadata;
  return { apiVersion, kind, name, uid, blockOwnerDeletion: true };
}

async function names(resource: Resource, prefix = ''): Promise<readonly string[]> {
  await cluster.advance('60s');
  const { items } = await client.list(resource, { namespace });
  return items.map(({ metadata }) => metadata.name).filter((name) => name.startsWith(prefix));
}

await t.test('the garbage collector follows owners and dependents to the new version', async (t) => {
  const before = await serve('gc.example.com', 'v1');
  for (const name of ['gc-early', 'gc-late'])
    await create(configMaps, { name, ownerReferences: [await create(before, { name })] });
  const blocked = await create(configMaps, { name: 'blocked' });
  await create(before, { name: 'blocker', ownerReferences: [blocked] });
  await create(before, { name: 'orphan', ownerReferences: [await create(configMaps, { name: 'parent' })] });
  await cluster.advance('60s');

  const widgets = await serve('gc.example.com', 'v2');
  for (const name of ['gc-early', 'blocker']) await client.delete(widgets, name, { namespace });
  t.same(await names(configMaps, 'gc-'), ['gc-late']);
  await client.delete(widgets, 'gc-late', { namespace });
  t.same(await names(configMaps, 'gc-'), []);
  await client.delete(configMaps, 'blocked', { namespace, body: { propagationPolicy: 'Foreground' } });
  t.same(await names(configMaps, 'blocked'), [], 'a deleted dependent does not block its owner');
  await client.delete(configMaps, 'parent', { namespace, body: { propagationPolicy: 'Orphan' } });
  await create(widgets, { name: 'dangling', ownerReferences: [blocked] });
  t.same(await names(widgets), ['orphan']);
  t.equal((await client.get(widgets, 'orphan', { namespace })).metadata.ownerReferences, undefined);
});

await t.test('deleting a CRD whose version has changed deletes the dependents of its objects', async (t) => {
  await serve('live.example.com', 'v1');
  await cluster.advance('60s');
  const widgets = await serve('live.example.com', 'v2');
  const unreferenced = await create(widgets, { name: 'unreferenced' });
  await create(configMaps, { name: 'live', ownerReferences: [await create(widgets, { name: 'owner' })] });
  t.same(await names(configMaps, 'live'), ['live']);
  await client.delete(customResourceDefinitions, 'widgets.live.example.com');
  t.same(await names(configMaps, 'live'), []);
  await create(configMaps, { name: 'live-late', ownerReferences: [unreferenced] });
  t.same(await names(configMaps, 'live'), [], 'a dependent that is seen only after the deletion is deleted too');
});

await t.test('a quota counts the objects of the new version, and of a CRD that is created again', async (t) => {
  const group = 'quota.example.com';
  const used = async (): Promise<unknown> => {
    await cluster.advance('60s');
    return (await client.get(resourceQuotas, 'widgets', { namespace })).status?.used?.[`count/widgets.${group}`];
  };
  const before = await serve(group, 'v1');
  for (const name of ['a', 'b']) await create(before, { name });
  await create(resourceQuotas, { name: 'widgets' }, { spec: { hard: { [`count/widgets.${group}`]: '2' } } });
  t.equal(await used(), '2');
  const widgets = await serve(group, 'v2');
  await client.delete(widgets, 'a', { namespace });
  t.equal(await used(), '1');

  await client.delete(customResourceDefinitions, `widgets.${group}`);
  t.equal(await used(), '0');
  await create(await serve(group, 'v2'), { name: 'c' });
  t.equal(await used(), '1');
  await client.delete(widgets, 'c', { namespace });
  t.equal(await used(), '0');
});

await t.test('an autoscaler finds a scale subresource that is added later, and in the new version', async (t) => {
  const group = 'scale.example.com';
  const scale = { specReplicasPath: '.spec.replicas', statusReplicasPath: '.status.replicas' };
  const { apiVersion, kind, name } = await create(await serve(group, 'v1'), { name: 'a' }, { spec: { replicas: 9 } });
  const spec = { scaleTargetRef: { apiVersion, kind, name }, maxReplicas: 3 };
  await create(horizontalPodAutoscalers, { name }, { spec });
  await cluster.advance('60s');
  t.match((await client.get(horizontalPodAutoscalers, name, { namespace })).status?.conditions, [
    { reason: 'FailedGetScale', message: containing(`widgets.${group} does not implement the scale subresource`) },
  ]);
  for (const version of ['v1', 'v2'] as const) {
    const widgets = await serve(group, version, { scale });
    await client.patch(widgets, name, 'merge', { spec: { replicas: 9 } }, { namespace });
    await cluster.advance('60s');
    t.match(await client.get(widgets, name, { namespace }), { spec: { replicas: 3 } }, version);
  }
});

await t.test('deleting a namespace deletes the objects of the new version', async (t) => {
  await client.create(namespaces, { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'team' } });
  const metadata = { name: 'a', namespace: 'team', finalizers: ['example.com/hold'] };
  await create(await serve('namespace.example.com', 'v1'), metadata);
  await client.delete(namespaces, 'team');
  await cluster.advance('60s');
  const widgets = await serve('namespace.example.com', 'v2');
  await cluster.advance('60s');
  await t.resolves(client.get(namespaces, 'team'), 'the namespace waits for the object');
  await client.patch(widgets, 'a', 'merge', { metadata: { finalizers: [] } }, { namespace: 'team' });
  await cluster.advance('60s');
  await t.rejects(client.get(namespaces, 'team'), { code: 404 });
});
