import t from '@naru/testkit/tap';
import { endpointSlices, events, nodes, pods, services, wellKnownLabels, type Node } from '@naru/api';
import { settle } from '@naru/testkit';
import { EndpointSliceController } from '../src/endpointslice/endpoint-slice-controller.ts';
import type { Endpoint } from '../src/endpointslice/plan.ts';
import { assignZones, isTopologyAware } from '../src/endpointslice/plan/topology-hints.ts';
import { pod } from './pods.ts';
import { Running } from './running.ts';

const namespace = 'default';
const MODE = 'service.kubernetes.io/topology-mode';
const OLD_MODE = 'service.kubernetes.io/topology-aware-hints';

/** A ready node, named after its zone. */
function node(zone: string, cpu: number, labels: Record<string, string> = {}): Node {
  return {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name: zone, labels: { 'topology.kubernetes.io/zone': zone, ...labels } },
    status: { allocatable: { cpu: String(cpu) }, conditions: [{ type: 'Ready', status: 'True' }] },
  };
}

/** `zones`, `hints` and the result have a letter for each endpoint. */
function assign(zones: string, all: readonly Node[], hints = ''): string {
  const endpoints = zones.split('').map((zone, i) => ({ zone: zone === '-' ? undefined : zone, hint: hints[i] }));
  const result = assignZones(endpoints, all);
  return 'problem' in result ? result.problem : result.zones.join('');
}

const even = [node('a', 2), node('b', 2)];

await t.test('zones get endpoints in proportion to their CPU, and their own first', (t) => {
  t.equal(assign('aaabbb', even), 'aaabbb');
  t.equal(assign('aaaa', even), 'bbaa');
  t.equal(assign('aaaabbbb', [node('a', 3), node('b', 1)]), 'aaaaaabb');
  t.equal(assign('aaaabbbb', [node('a', 1), node('a', 2), node('b', 1)]), 'aaaaaabb');
  t.equal(assign('aaaaaa', [...even, node('c', 2)]), 'bcbcaa');
  t.equal(assign('aaaabbb', even), 'aaaabbb', 'half an endpoint is not moved');
  const unready = { ...node('c', 0), status: {} };
  const master = node('', 9, { 'node-role.kubernetes.io/control-plane': '' });
  t.equal(assign('ab', [...even, unready, master]), 'ab', 'unready and control plane nodes do not count');
  t.end();
});

await t.test('hints stay until they overload a zone', (t) => {
  t.equal(assign('aaaa', even, 'abab'), 'abab');
  t.equal(assign('aaaaaaabbbbb', even, 'aaaaaaabbbbb'), 'aaaaaaabbbbb');
  t.equal(assign('aaaaaaaabbbb', even, 'aaaaaaaabbbb'), 'bbaaaaaabbbb');
  t.equal(assign('aaaa', even, 'acac'), 'bbaa', 'or name a zone that is gone');
  t.end();
});

await t.test('each safeguard disables topology hints', (t) => {
  for (const all of [[], [node('a', 2)], [...even, node('', 2)], [...even, node('c', 0)]])
    t.match(assign('aabb', all), /^Insufficient Node information/u);
  t.equal(assign('a', even), 'Insufficient number of endpoints (1 endpoints, 2 zones)');
  t.match(assign('aab', even), /exceeding overload threshold \(3 endpoints, 2 zones\)$/u);
  t.equal(assign('a-', even), 'One or more endpoints do not have a zone specified');
  t.end();
});

await t.test('either annotation asks for hints, and the older one has precedence', (t) => {
  for (const [annotations, expected] of [
    [{ [MODE]: 'Auto' }, true],
    [{ [OLD_MODE]: 'auto' }, true],
    [{ [MODE]: 'AUTO' }, false],
    [{ [MODE]: 'Auto', [OLD_MODE]: 'Disabled' }, false],
  ] as const)
    t.equal(isTopologyAware({ apiVersion: 'v1', kind: 'Service', metadata: { annotations } }), expected);
  t.end();
});

await t.test('hints and Events follow the nodes and the annotation', async (t) => {
  await using running = await Running.start((context) => [new EndpointSliceController(context)]);
  const { client } = running;
  const hints = async (): Promise<string> => {
    await settle();
    const endpoints = (await client.list(endpointSlices)).items.flatMap((each) => each.endpoints ?? []);
    return endpoints.map((each) => each.hints?.forZones?.[0]?.name ?? '-').join('');
  };
  await client.create(nodes, node('a', 2));
  for (const i of [1, 2, 3, 4, 5]) {
    const each = pod(`p${i}`, { labels: { app: 'web' }, node: 'a', ready: i < 5 });
    await client.create(pods, { ...each, status: { ...each.status, podIP: `10.1.0.${i}` } });
  }
  await client.create(services, {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'web', namespace, annotations: { [MODE]: 'Auto' } },
    spec: { selector: { app: 'web' }, ports: [{ port: 80 }], trafficDistribution: 'PreferSameZone' },
  });
  t.equal(await hints(), '-----', 'trafficDistribution is no fallback');
  await client.create(nodes, node('b', 2));
  t.equal(await hints(), 'bbaa-');
  await client.patch(nodes, 'b', 'merge', { status: { allocatable: { cpu: '6' } } }, { subresource: 'status' });
  t.equal(await hints(), 'bbba-');
  await client.delete(nodes, 'b');
  t.equal(await hints(), '-----');
  await client.create(nodes, node('b', 2));
  t.equal(await hints(), 'bbaa-');
  await client.patch(services, 'web', 'merge', { metadata: { annotations: null } }, { namespace });
  t.equal(await hints(), 'aaaa-');
  await running.clock.advance(1000);
  const { items } = await client.list(events);
  t.strictSame(items.map(({ type, reason, message }) => `${type} ${reason}: ${message}`).toSorted(), [
    'Normal TopologyAwareHintsEnabled: Topology Aware Hints has been enabled, addressType: IPv4',
    'Warning TopologyAwareHintsDisabled: Insufficient Node information: allocatable CPU or zone not specified on one or more nodes, addressType: IPv4',
    'Warning TopologyAwareHintsDisabled: Topology Aware Hints has been disabled, addressType: IPv4',
  ]);
  t.equal(items.find(({ type }) => type === 'Normal')?.count, 2, 'once for each time that hints appeared');
});

await t.test('a zone without endpoints gets hints from several zones, each giving only its surplus', async (t) => {
  const nodes = ['a', 'b', 'c'].map((zone): Node => ({
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { labels: { [wellKnownLabels.zone]: zone } },
    status: { allocatable: { cpu: '1' }, conditions: [{ type: 'Ready', status: 'True' }] },
  }));
  const endpoints = 'aaaaabbbb'.split('').map((zone) => ({ zone, hint: undefined }));
  t.same(assignZones(endpoints, nodes), { zones: 'ccaaacbbb'.split('') });
});

/** Starts the controller with the nodes `a` and `b`, and a Service with a ready pod on each of the given nodes. */
async function startWithPods(onNodes: string, metadata: object): Promise<Running> {
  const running = await Running.start((context) => [new EndpointSliceController(context)]);
  const { client } = running;
  for (const each of even) await client.create(nodes, each);
  await client.create(services, {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'web', namespace, ...metadata },
    spec: { selector: { app: 'web' }, ports: [{ port: 80 }] },
  });
  for (const [i, name] of onNodes.split('').entries()) {
    const each = pod(`p${i}`, { labels: { app: 'web' }, node: name });
    await client.create(pods, { ...each, status: { ...each.status, podIP: `10.1.0.${i}` } });
  }
  await settle();
  return running;
}

async function endpointsOf({ client }: Running): Promise<readonly Endpoint[]> {
  await settle();
  return (await client.list(endpointSlices)).items.flatMap((each) => each.endpoints ?? []);
}

await t.test('an endpoint returns to its own zone when another one is removed', async (t) => {
  await using running = await startWithPods('aaaaaaaabbbbb', { annotations: { [MODE]: 'Auto' } });
  const crossZone = async (): Promise<number> =>
    (await endpointsOf(running)).filter(({ zone, hints }) => hints?.forZones?.[0]?.name !== zone).length;
  t.equal(await crossZone(), 1);
  for (const name of ['p6', 'p7']) await running.client.delete(pods, name, { namespace });
  t.equal(await crossZone(), 0);
});

await t.test("a terminating Service's slices follow its pods, but are not created again", async (t) => {
  await using running = await startWithPods('ab', { finalizers: ['example.com/keep'] });
  const { client } = running;
  await client.delete(services, 'web', { namespace });
  await settle();
  await client.delete(pods, 'p0', { namespace });
  t.match(await endpointsOf(running), [{ nodeName: 'b' }]);
  for (const { metadata } of (await client.list(endpointSlices)).items)
    await client.delete(endpointSlices, metadata.name, { namespace });
  t.same(await endpointsOf(running), []);
});

await t.test('a pod that is left out for lack of its Node is reported', async (t) => {
  await using running = await startWithPods('ac', {});
  t.match((await running.client.list(events)).items, [
    {
      reason: 'FailedToUpdateEndpointSlices',
      message:
        'Error updating Endpoint Slices for Service default/web: skipping Pod p1 for Service default/web: Node c Not Found',
    },
  ]);
});
