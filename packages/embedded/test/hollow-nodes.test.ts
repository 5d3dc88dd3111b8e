// Hollow nodes that share their watches, connections and server.
import t from '@naru/testkit/tap';
import { configMaps, events, leases, nodes, pods, type Pod, type PodSpec } from '@naru/api';
import { RestClient } from '@naru/client';
import { testEnvironment } from '@naru/testkit';
import { start } from '../src/index.ts';

const gpus = {
  name: 'gpu',
  count: 2,
  zones: ['east'],
  labels: { 'node-role.kubernetes.io/gpu': '' },
  taints: [{ key: 'gpu', effect: 'NoSchedule' }],
  capacity: { 'example.com/gpu': '1', pods: '7' },
};
await using cluster = await start({ nodes: 10, nodeGroups: [gpus], time: 'frozen' }, testEnvironment());
await using client = new RestClient(cluster.api);
const namespace = 'default';

async function create(name: string, spec: Partial<PodSpec>): Promise<void> {
  const containers = [{ name: 'main', image: 'app' }];
  await client.create(pods, {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace },
    spec: { containers, ...spec },
  });
}

async function phaseOf(name: string): Promise<string | undefined> {
  await cluster.settle();
  return (await client.get(pods, name, { namespace })).status?.phase;
}

/** The sum of the API server's series of a metric that have all of the labels. */
async function metric(name: string, ...labels: readonly string[]): Promise<number> {
  const lines = String(await client.raw('GET', '/metrics')).split('\n');
  const chosen = lines.filter((line) => line.startsWith(`${name}{`) && labels.every((each) => line.includes(each)));
  return chosen.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
}

const watchesOf = async (resource: string): Promise<number> =>
  await metric('apiserver_longrunning_requests', `resource="${resource}"`, 'verb="WATCH"');

await t.test('a group has its labels, zone, taints and capacity', async (t) => {
  await cluster.settle();
  const { metadata, spec, status } = await client.get(nodes, 'gpu-2');
  t.match(metadata.labels, { ...gpus.labels, 'topology.kubernetes.io/zone': 'east' });
  t.same(spec?.taints, gpus.taints);
  t.match(status?.allocatable, { ...gpus.capacity, cpu: '4k' });
  const all = (await client.list(nodes)).items;
  t.equal(new Set(all.map((each) => each.spec?.podCIDR)).size, 12);
  t.equal((await client.list(leases, { namespace: 'kube-node-lease' })).items.length, 12);
});

await t.test('a node starts without reading or patching its status, and has no watch of its own', async (t) => {
  t.equal(await metric('apiserver_request_total', 'resource="nodes"', 'subresource="status"'), 0);
  t.equal(await metric('apiserver_request_total', 'resource="leases"', 'code="404"'), 0);
  for (const resource of ['pods', 'nodes']) {
    const watches = await watchesOf(resource);
    t.ok(watches > 0 && watches < 6, `${watches} watches of ${resource}`);
  }
});

await t.test('pods on several nodes wait for one ConfigMap, with one watch', async (t) => {
  const before = await watchesOf('configmaps');
  const volumes = [{ name: 'settings', configMap: { name: 'late' } }];
  const containers = [{ name: 'main', image: 'app', volumeMounts: [{ name: 'settings', mountPath: '/settings' }] }];
  for (const i of [1, 2, 3]) await create(`reader-${i}`, { nodeName: `node-${i}`, volumes, containers });
  t.equal(await phaseOf('reader-1'), 'Pending');
  t.equal(await watchesOf('configmaps'), before + 1);
  await client.create(configMaps, { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'late', namespace } });
  for (const i of [1, 2, 3]) t.equal(await phaseOf(`reader-${i}`), 'Running');
  const { items } = await client.list(events, { namespace, fieldSelector: 'reason=FailedMount' });
  t.same(items.map(({ source }) => source?.host ?? '').toSorted(), ['node-1', 'node-2', 'node-3']);
});

await t.test("each node's port serves its own pods, until the node is stopped", async (t) => {
  const podsOn = async (node: string): Promise<readonly string[]> => {
    const { items } = (await client.raw('GET', `/api/v1/nodes/${node}/proxy/pods`)) as {
      readonly items: readonly Pod[];
    };
    return items.map(({ metadata }) => metadata.name ?? '');
  };
  t.same([await podsOn('node-1'), await podsOn('node-2'), await podsOn('gpu-1')], [['reader-1'], ['reader-2'], []]);
  await cluster.stopNode('node-1');
  await t.rejects(podsOn('node-1'), { code: 503 });
  await create('later', { nodeName: 'node-1' });
  t.equal(await phaseOf('later'), 'Pending');
  t.same(await podsOn('node-2'), ['reader-2']);
  await cluster.startNode('node-1');
  t.equal(await phaseOf('later'), 'Running');
});

await t.test("a pod's status is written by its node's user", async (t) => {
  const path = '/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic';
  const metadata = { name: 'only-node-5' };
  const resourceRules = [{ apiGroups: [''], apiVersions: ['v1'], operations: ['UPDATE'], resources: ['pods/status'] }];
  const validations = [
    { expression: "request.userInfo.username == 'system:node:node-5' && 'system:nodes' in request.userInfo.groups" },
  ];
  await client.raw('POST', `${path}ies`, {
    body: { metadata, spec: { matchConstraints: { resourceRules }, validations } },
  });
  await client.raw('POST', `${path}ybindings`, {
    body: { metadata, spec: { policyName: metadata.name, validationActions: ['Deny'] } },
  });
  await cluster.settle();
  await create('allowed', { nodeName: 'node-5' });
  t.equal(await phaseOf('allowed'), 'Running');
  await t.rejects(
    client.patch(pods, 'allowed', 'merge', { status: { message: 'x' } }, { namespace, subresource: 'status' }),
    /only-node-5/u,
  );
});
