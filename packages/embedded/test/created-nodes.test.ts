// Nodes that are created and deleted through the API, as by the kwok providers of cluster-autoscaler and Karpenter.
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { endpointSlices, events, findCondition, leases, nodes, pods, type Node } from '@naru/api';
import { podOf, startTimed, workloadOf } from './time/timed-cluster.ts';

const annotations = { 'kwok.x-k8s.io/node': 'fake' };
const readiness = (all: readonly Node[]): Record<string, string | undefined> =>
  Object.fromEntries(
    all.map(({ metadata, status }) => [metadata.name ?? '', findCondition(status?.conditions, 'Ready')?.status]),
  );

await t.test("an autoscaler's loop: pending pods, a created Node, running pods, a deleted Node", slow, async (t) => {
  const { cluster, client, create, list, recordStops } = await startTimed(t, { nodes: 0 });
  const placements = async (): Promise<readonly string[]> => {
    // The scheduler's longest backoff.
    await cluster.advance('10s');
    return (await list(pods))
      .map(
        ({ spec, status }) =>
          `${status?.phase} ${spec?.nodeName ?? findCondition(status?.conditions, 'PodScheduled')?.reason}`,
      )
      .toSorted();
  };
  const containers = [{ name: 'main', image: 'app', resources: { requests: { cpu: '1' } } }];
  const taints = [{ key: 'pool', value: 'arm', effect: 'NoSchedule' }];
  await create('Deployment', 'web', workloadOf({ replicas: 2 }, podOf({ containers, tolerations: taints })));
  t.same(await placements(), ['Pending Unschedulable', 'Pending Unschedulable']);

  const labels = { 'kubernetes.io/arch': 'arm64', 'kubernetes.io/hostname': 'claim', 'node-role.kubernetes.io/a': '' };
  const resources = {
    capacity: { cpu: '2', 'example.com/gpu': '2' },
    allocatable: { cpu: '1900m', 'example.com/gpu': '1' },
  };
  const external = { type: 'ExternalIP', address: '127.0.0.3' };
  const addresses = [external, { type: 'Hostname', address: 'template' }, { type: 'InternalIP', address: '127.0.0.2' }];
  const template = {
    metadata: { annotations, labels },
    spec: { taints },
    status: { ...resources, addresses, phase: 'Pending', nodeInfo: { kubeletVersion: 'fake' } },
  };
  await create('Node', 'a', template);
  t.same(await placements(), ['Pending Unschedulable', 'Running a']);
  await create('Node', 'b', template);
  t.same(await placements(), ['Running a', 'Running b']);
  const node = await client.get(nodes, 'a');
  t.match(node, {
    metadata: { labels: { ...labels, 'kubernetes.io/os': 'linux' } },
    spec: { taints },
    status: {
      ...resources,
      addresses: [{ address: '127.0.0.1' }, { address: 'a' }, external],
      phase: 'Running',
      nodeInfo: { kubeletVersion: 'fake', architecture: 'arm64' },
    },
  });
  t.equal(await client.raw('GET', '/api/v1/nodes/a/proxy/healthz'), 'ok');
  await cluster.advance('1m');
  t.same(await client.get(nodes, 'a'), node, 'an unchanged status is not written again');

  await client.delete(nodes, 'b');
  await cluster.advance('1h');
  t.same(await placements(), ['Pending Unschedulable', 'Running a']);
  const stops = recordStops();
  await cluster.advance('1d');
  t.equal(stops.length, 1);
  t.same(readiness(await list(nodes)), { a: 'True' });
  t.match((await client.list(leases, { namespace: 'kube-node-lease' })).items, [{ metadata: { name: 'a' } }]);
});

await t.test('created, deleted and failed nodes follow a restore', slow, async (t) => {
  const { cluster, client, create, list } = await startTimed(t);
  const later = async (): Promise<unknown> => {
    await cluster.advance('2m');
    return readiness(await list(nodes));
  };
  for (const name of ['deleted', 'failed', 'released', 'replaced'])
    await create('Node', name, { metadata: { annotations } });
  await create('Pod', 'kept', podOf({ nodeName: 'deleted' }));
  await cluster.settle();
  await cluster.stopNode('failed');
  const before = { deleted: 'True', failed: 'Unknown', 'node-1': 'True', released: 'True', replaced: 'True' };
  t.same(await later(), before);
  const snapshot = await cluster.snapshot();
  const [pod] = await list(pods);

  for (const name of ['deleted', 'failed', 'replaced', 'node-1']) await client.delete(nodes, name);
  for (const name of ['added', 'replaced']) await create('Node', name, { metadata: { annotations } });
  await cluster.advance('1h');
  await client.patch(nodes, 'released', 'merge', { metadata: { annotations: null } });
  t.same(await later(), { added: 'True', released: 'Unknown', replaced: 'True' });
  await cluster.advance('1h');

  await cluster.restore(snapshot);
  t.same(await later(), before);
  t.same((await list(pods))[0]?.status, pod?.status);
  await t.rejects(cluster.stopNode('added'), /has no node "added"/u);
  await cluster.startNode('failed');
  t.same(await later(), { ...before, failed: 'True' });
});

await t.test('a node has an address for each allocatable pod, also beyond the pod range', slow, async (t) => {
  const { cluster, client, create, list } = await startTimed(t, { nodes: 17 });
  await create('Node', 'large', { metadata: { annotations }, status: { capacity: { pods: '600' } } });
  await create('Node', 'narrow', { metadata: { annotations }, spec: { podCIDR: '127.0.9.0/30' } });
  await create('Service', 'web', { spec: { selector: { app: 'app' }, ports: [{ port: 80 }] } });
  await create('Pod', 'web', podOf({ nodeName: 'large' }));
  await cluster.settle();
  for (const [name, podCIDR, count] of [
    ['node-1', '127.2.0.0/19', '5k'],
    ['node-17', '127.192.0.0/19', '5k'],
    ['large', '127.192.32.0/22', '600'],
    ['narrow', '127.0.9.0/30', '2'],
  ] as const)
    t.match(await client.get(nodes, name), { spec: { podCIDR }, status: { allocatable: { pods: count } } });
  t.match((await list(endpointSlices)).at(-1), { endpoints: [{ addresses: ['127.192.32.1'] }] });
});

await t.test('Nodes that copy a pod CIDR get their own, so that no pods share an address', slow, async (t) => {
  const { cluster, client, create, list } = await startTimed(t);
  const ofGroup = { ...annotations, 'cluster-autoscaler.kwok.nodegroup/name': 'workers' };
  const template = { metadata: { annotations: ofGroup }, spec: { podCIDR: '10.244.2.0/24' } };
  await Promise.all(['a', 'b'].map(async (name) => await create('Node', name, template)));
  const spec = { podCIDR: (await client.get(nodes, 'node-1')).spec?.podCIDR?.replace('/19', '/24') };
  await create('Node', 'overlapping', { metadata: { annotations }, spec });
  for (const nodeName of ['a', 'b', 'node-1', 'overlapping']) await create('Pod', nodeName, podOf({ nodeName }));
  await cluster.settle();
  t.same((await list(pods)).map(({ status }) => status?.podIP ?? '').toSorted(), [
    '127.2.0.1',
    '127.2.32.1',
    '127.2.33.1',
    '127.2.34.1',
  ]);
  await create('Node', 'real', { spec });
  t.match(await client.get(nodes, 'real'), { spec }, 'other Nodes are stored as in Kubernetes');
});

await t.test('a Node that is created as Ready stays so, unless its pod CIDR does not arrive', async (t) => {
  const { cluster, client, create, list } = await startTimed(t, { nodes: 0, controllers: [] });
  const status = { conditions: [{ type: 'Ready', status: 'True' }] };
  for (const name of ['allocated', 'starved']) await create('Node', name, { metadata: { annotations }, status });
  await cluster.settle();
  await client.patch(nodes, 'allocated', 'merge', { spec: { podCIDR: '127.2.0.0/24' } });
  await cluster.settle();
  t.equal(await client.raw('GET', '/api/v1/nodes/allocated/proxy/healthz'), 'ok');
  await cluster.advance('1m');
  t.same(readiness(await list(nodes)), { allocated: 'True', starved: 'False' });
  t.match(
    (await list(events)).filter(({ reason }) => reason === 'NodeNotReady'),
    [{ involvedObject: { name: 'starved' } }],
  );
});
