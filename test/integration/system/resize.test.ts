// In-place resizes on a hollow node with 8 CPUs: admission, and the order of deferred resizes.
import { pods, type Pod } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';
import { startCluster } from 'naru';
import t, { containing } from '@naru/testkit/tap';

await using cluster = await startCluster({ time: 'frozen', nodeGroups: [{ count: 1, capacity: { cpu: '8' } }] });
await using client = new RestClient(await loadKubeconfig(cluster.kubeconfigPath));
await cluster.apply({
  apiVersion: 'scheduling.k8s.io/v1',
  kind: 'PriorityClass',
  metadata: { name: 'high' },
  value: 9,
});
const initial = await cluster.snapshot();
t.afterEach(async () => await cluster.restore(initial));

/** The pod named `guaranteed` has that QoS class; the others are Burstable. */
function containersOf(name: string, cpus: number, memory = '1Mi') {
  const requests = { cpu: String(cpus), memory };
  return [{ name: 'c', image: 'app', resources: { requests, ...(name === 'guaranteed' && { limits: requests }) } }];
}

async function add(name: string, cpus: number, spec: object = {}): Promise<void> {
  await cluster.apply({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name },
    spec: { containers: containersOf(name, cpus), ...spec },
  });
  await cluster.settle();
}

async function resize(name: string, cpus: number, memory?: string): Promise<void> {
  const patch = { spec: { containers: containersOf(name, cpus, memory) } };
  await client.patch(pods, name, 'strategic', patch, { namespace: 'default', subresource: 'resize' });
  await cluster.advance('1s');
}

async function deferred(): Promise<readonly (string | undefined)[]> {
  return (await cluster.list<Pod>('Pod'))
    .filter(({ status }) => status?.conditions?.some(({ reason }) => reason === 'Deferred'))
    .map(({ metadata }) => metadata.name);
}

await t.test("admission refuses a resize beyond the node's allocatable, unless the pod is not bound", async (t) => {
  await add('p', 1);
  await resize('p', 8);
  await t.rejects(resize('p', 9), {
    message: `pods "p" is forbidden: node didn't have enough allocatable resources: cpu, requested: 9000, allocatable: 8000`,
    status: { code: 403, details: { causes: [{ reason: 'NodeCapacity' }] } },
  });
  await t.rejects(resize('p', 1, '1Pi'), { message: containing('resources: memory, requested: 1125899906842624') });
  await add('pending', 1);
  await resize('pending', 9);
});

await t.test('admission refuses a resize on a node that is missing or does not run Linux', async (t) => {
  await add('p', 1, { nodeName: 'w' });
  await t.rejects(resize('p', 2), { message: containing('node "w" not found') });
  await cluster.apply({
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name: 'w', labels: { 'kubernetes.io/os': 'windows' } },
  });
  await t.rejects(resize('p', 2), {
    message: containing('only supported on linux nodes'),
    status: { details: { causes: [{ reason: 'UnsupportedPlatform' }] } },
  });
});

await t.test('a newer LimitRange applies only to the resources that a resize changes', async (t) => {
  await add('p', 1);
  const limits = ['Container', 'Pod'].map((type) => ({ type, min: { memory: '4Mi' } }));
  await cluster.apply({ apiVersion: 'v1', kind: 'LimitRange', metadata: { name: 'l' }, spec: { limits } });
  await resize('p', 2);
  await t.rejects(resize('p', 2, '2Mi'), { message: containing('minimum memory usage per Container is 4Mi') });
});

await t.test('room goes to deferred resizes at once, by priority, QoS class and waiting time', async (t) => {
  for (const name of ['late', 'early', 'guaranteed']) await add(name, 1);
  await add('high', 1, { priorityClassName: 'high' });
  await add('filler', 4);
  for (const name of ['early', 'late', 'guaranteed', 'high']) await resize(name, 2);
  await resize('filler', 3);
  t.same(await deferred(), ['early', 'guaranteed', 'late']);
  await resize('filler', 2);
  t.same(await deferred(), ['early', 'late']);
  await resize('filler', 1);
  t.same(await deferred(), ['late']);
  await cluster.delete('Pod/filler');
  await cluster.advance('1s');
  t.same(await deferred(), []);
});

await t.test('a resize that does not fit holds up no resize of lower priority', async (t) => {
  await add('high', 1, { priorityClassName: 'high' });
  await add('low', 1);
  await add('filler', 6, { restartPolicy: 'Never' });
  await resize('high', 8);
  await resize('low', 2);
  await cluster.failPod('Pod/filler');
  await cluster.settle();
  t.same(await deferred(), ['high']);
});

await t.test('a restarted kubelet counts all running pods, and takes a decrease first', async (t) => {
  await add('a-low', 1);
  await add('b-high', 1, { priorityClassName: 'high' });
  await add('c-filler', 5);
  await cluster.failNode('node-1');
  await resize('a-low', 2);
  await resize('b-high', 3);
  await resize('c-filler', 4);
  await cluster.recoverNode('node-1');
  await cluster.advance('1s');
  t.same(await deferred(), ['a-low']);
});
