/** Resizing running containers, and when a resize restarts them. */
import type { Container, Node, Pod, PodSpec } from '@naru/api';
import { podRequests, reservedSpec } from '@naru/api';
import t from '@naru/testkit/tap';
import { admitResize } from '../src/plan/admit.ts';
import { needsRestart } from '../src/plan/resize.ts';
import { TestNode } from './support/test-node.ts';

const memory = (limit: string): Container['resources'] => ({ limits: { memory: limit }, requests: { memory: limit } });

function resize(node: TestNode, name: string, limit: string): void {
  node.update(name, (pod) => {
    const containers = (pod.spec?.containers ?? []).map((each) => ({ ...each, resources: memory(limit) ?? {} }));
    const metadata = { ...pod.metadata, generation: (pod.metadata.generation ?? 1) + 1 };
    return { ...pod, metadata, spec: { ...pod.spec, containers } };
  });
}

async function started(node: TestNode, changes: Partial<Container> = {}): Promise<void> {
  await node.start();
  const main = { name: 'main', image: 'host', command: ['x'], resources: memory('1000') ?? {}, ...changes };
  node.create('p', { containers: [main] });
  await node.clock.advance(1000);
}

const held = (node: TestNode): string | undefined =>
  node.status('p').containerStatuses?.[0]?.resources?.limits?.['memory'];
const allocated = (node: TestNode): string | undefined =>
  node.status('p').containerStatuses?.[0]?.allocatedResources?.['memory'];
const resizeCondition = (node: TestNode): string | undefined => {
  const found = node.status('p').conditions?.filter(({ type }) => type.startsWith('PodResize'));
  return found?.map(({ type, reason = '' }) => `${type} ${reason}`.trim()).join();
};
const calls = (node: TestNode): string[] => node.runtime.calls.filter((call) => /update|start|stop/u.test(call));

await t.test('a running container is resized in place', async (t) => {
  await using node = new TestNode({ isolates: true });
  await started(node);
  resize(node, 'p', '2000');
  await node.clock.advance(1000);
  t.same(calls(node), ['0 start main-0', '1 update main-0 2000']);
  t.same([held(node), allocated(node), resizeCondition(node)], ['2000', '2000', '']);
  t.same(
    node.events.filter((each) => each.startsWith('Resize')),
    ['ResizeStarted', 'ResizeCompleted'],
  );
  resize(node, 'p', '2k');
  await node.clock.advance(1000);
  t.equal(calls(node).length, 2, 'an equal quantity in another notation is no resize');
});

await t.test('a resizePolicy of RestartContainer restarts the container', async (t) => {
  await using node = new TestNode({ isolates: true });
  await started(node, { resizePolicy: [{ resourceName: 'memory', restartPolicy: 'RestartContainer' }] });
  resize(node, 'p', '2000');
  await node.clock.advance(1000);
  t.same(calls(node), ['0 start main-0', '1 stop main-0 30', '1 start main-1']);
  t.same([held(node), resizeCondition(node)], ['2000', '']);
});

await t.test('a deferred resize is applied later, also after a kubelet restart', async (t) => {
  await using node = new TestNode({ isolates: true });
  await started(node);
  node.onResize = () => ({ reason: 'Deferred', message: 'no room' });
  resize(node, 'p', '2000');
  await node.clock.advance(1000);
  t.same([held(node), allocated(node), resizeCondition(node)], ['1000', '1000', 'PodResizePending Deferred']);
  await node.restart();
  await node.clock.advance(1000);
  t.same([held(node), resizeCondition(node)], ['1000', 'PodResizePending Deferred']);
  node.onResize = () => undefined;
  await node.clock.advance(10_000);
  t.same([held(node), allocated(node), resizeCondition(node)], ['2000', '2000', '']);
  t.match(calls(node).at(-1), /update main-0 2000/u);
});

await t.test('a memory limit is not lowered below the current usage', async (t) => {
  await using node = new TestNode({ isolates: true });
  await started(node);
  node.runtime.memoryUsage = 800;
  resize(node, 'p', '500');
  await node.clock.advance(1000);
  t.same([held(node), allocated(node), resizeCondition(node)], ['1000', '500', 'PodResizeInProgress Error']);
  const condition = node.status('p').conditions?.find(({ type }) => type === 'PodResizeInProgress');
  t.match(condition?.message, /container "main" memory limit \(500\) below current usage \(800\)/u);
  node.runtime.memoryUsage = 100;
  await node.clock.advance(10_000);
  t.same([held(node), resizeCondition(node)], ['500', '']);
});

await t.test('each resize condition names its own generation, and both end with the pod', async (t) => {
  await using node = new TestNode({ isolates: true });
  await started(node);
  node.runtime.memoryUsage = 800;
  resize(node, 'p', '500');
  await node.clock.advance(1000);
  node.onResize = () => ({ reason: 'Infeasible', message: 'too large' });
  resize(node, 'p', '9000');
  await node.clock.advance(1000);
  const conditions = node.status('p').conditions?.filter(({ type }) => type.startsWith('PodResize'));
  t.match(conditions, [
    { type: 'PodResizePending', observedGeneration: 3, lastProbeTime: String },
    { type: 'PodResizeInProgress', observedGeneration: 2, lastProbeTime: String },
  ]);
  node.update('p', (pod) => ({ ...pod, metadata: { ...pod.metadata, finalizers: ['example.com/hold'] } }));
  node.delete('p');
  await node.until(() => node.status('p').phase !== 'Running');
  t.equal(resizeCondition(node), '');
});

await t.test('a resize is Deferred if it may fit later, and Infeasible if it exceeds the node', async (t) => {
  const node = { status: { allocatable: { cpu: '4', memory: '1Gi', pods: '10' } } } as unknown as Node;
  const asking = (cpu: string): Pod =>
    ({ metadata: {}, spec: { containers: [{ name: 'c', resources: { requests: { cpu } } }] } }) as unknown as Pod;
  t.equal(admitResize(asking('2'), node, [asking('2')]), undefined);
  t.same(admitResize(asking('3'), node, [asking('2')]), {
    reason: 'Deferred',
    message: "Node didn't have enough resource: cpu, requested: 3000, used: 2000, capacity: 4000",
  });
  t.same(admitResize(asking('5'), node, []), {
    reason: 'Infeasible',
    message: "Node didn't have enough capacity: cpu, requested: 5000, capacity: 4000",
  });
});

await t.test('other pods count with the larger of their desired and allocated resources', async (t) => {
  const spec: PodSpec = { containers: [{ name: 'c', resources: { requests: { cpu: '1', memory: '3Gi' } } }] };
  const pod = (status: object): Pod => ({ apiVersion: 'v1', kind: 'Pod', metadata: {}, spec, status });
  const counted = (status: object): string[] =>
    [...podRequests(reservedSpec(pod(status)))].map(([name, amount]) => `${name} ${String(amount)}`);
  const containerStatuses = [{ name: 'c', allocatedResources: { cpu: '2', memory: '1Gi' } }];
  t.equal(reservedSpec(pod({ containerStatuses: [{ name: 'c', allocatedResources: { cpu: '1' } }] })), spec);
  t.same(counted({ containerStatuses }), ['cpu 2', 'memory 3Gi']);
  const conditions = [{ type: 'PodResizePending', status: 'True', reason: 'Infeasible' }];
  t.same(counted({ containerStatuses, conditions }), ['cpu 2', 'memory 1Gi']);
});

await t.test('pod-level resources are resized, but not below the memory in use', async (t) => {
  await using node = new TestNode({ isolates: true });
  await node.start();
  node.create('p', { containers: [{ name: 'main', image: 'host', command: ['x'] }], resources: memory('1000') ?? {} });
  const resizePod = async (limit: string): Promise<void> => {
    node.update('p', (pod) => ({ ...pod, spec: { containers: [], ...pod.spec, resources: memory(limit) ?? {} } }));
    await node.clock.advance(1000);
  };
  const state = (): unknown[] => {
    const { resources, allocatedResources } = node.status('p');
    return [resources?.limits?.['memory'], allocatedResources?.['memory'], resizeCondition(node)];
  };
  await node.clock.advance(1000);
  await resizePod('2000');
  t.same(state(), ['2000', '2000', '']);
  node.runtime.memoryUsage = 800;
  await resizePod('500');
  t.same(state(), ['2000', '500', 'PodResizeInProgress Error']);
  t.equal(String(podRequests(reservedSpec(node.get('p') as Pod)).get('memory')), '2k', 'the old amount stays reserved');
  node.runtime.memoryUsage = 100;
  await node.clock.advance(10_000);
  t.same(state(), ['500', '500', '']);
  t.same(
    calls(node),
    ['0 start main-0', '1 update main-0 2000', '12 update main-0 500'],
    'the container inherits the limit',
  );
});

await t.test('a running init container is resized', async (t) => {
  await using node = new TestNode({ isolates: true });
  await node.start();
  const init = (limit: string): Container[] => [
    { name: 'init', image: 'host', command: ['x'], resources: memory(limit) ?? {} },
  ];
  node.create('p', { initContainers: init('1000'), containers: [{ name: 'main', image: 'host', command: ['x'] }] });
  await node.clock.advance(1000);
  node.update('p', (pod) => ({ ...pod, spec: { containers: [], ...pod.spec, initContainers: init('2000') } }));
  await node.clock.advance(1000);
  t.same(calls(node), ['0 start init-0', '1 update init-0 2000']);
});

await t.test('a resize restarts a container only if a changed resource has the RestartContainer policy', async (t) => {
  const resizePolicy = [
    { resourceName: 'cpu', restartPolicy: 'NotRequired' },
    { resourceName: 'memory', restartPolicy: 'RestartContainer' },
  ];
  const restartsFor = (cpu: string, memory: string): boolean =>
    needsRestart(
      { name: 'c', resizePolicy, resources: { limits: { cpu, memory } } },
      { limits: { cpu: '1', memory: '1Gi' } },
    );
  t.equal(restartsFor('2', '1Gi'), false);
  t.equal(restartsFor('1', '2Gi'), true);
  t.equal(restartsFor('1', '1024Mi'), false, 'the same amount in another unit is no change');
});
