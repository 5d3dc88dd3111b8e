import { applyStrategicMergePatch, findCondition, nodes, type Node } from '@naru/api';
import t from '@naru/testkit/tap';
import { nodeStatus, nodeStatusChanged, nodeStatusPatch, type NodeFacts } from '../../src/plan/node-status.ts';

await t.test(
  'the node status reports images, features and extended resources, and heartbeats do not count as changes',
  async (t) => {
    const facts: NodeFacts = {
      name: 'n',
      nodeIPs: ['127.0.0.1'],
      labels: {},
      taints: [],
      maxPods: 1000,
      kubeletVersion: 'v1',
      containerRuntimeVersion: 'process://1',
      port: 1,
      machine: {
        cpu: 2,
        memoryBytes: 4 * 2 ** 30,
        ephemeralStorageBytes: 10 * 2 ** 30,
        architecture: 'amd64',
        kernelVersion: '6',
        osImage: 'x',
        machineID: 'm',
        systemUUID: 's',
        bootID: 'b',
      },
      pressure: { memory: false, disk: false, pid: false },
      notReady: undefined,
      now: '2026-01-01T00:00:00Z',
    };
    const first = nodeStatus(facts, undefined);
    const images = Array.from({ length: 60 }, (_, i) => ({
      id: String(i),
      names: Array.from({ length: 7 }, (__, name) => `${i}:${name}`),
      sizeBytes: i,
      isPinned: false,
    }));
    const told = nodeStatus({ ...facts, images }, undefined).images ?? [];
    t.same(
      [first.images, told.length, told[0]],
      [undefined, 50, { names: ['59:0', '59:1', '59:2', '59:3', '59:4'], sizeBytes: 59 }],
    );
    t.match(first.capacity, { cpu: '2', memory: '4Gi', pods: '1k' });
    const handlers = [{ name: '', features: { recursiveReadOnlyMounts: true, userNamespaces: false } }];
    const able = nodeStatus({ ...facts, features: { handlers, supplementalGroupsPolicy: true } }, first);
    t.match(able, { runtimeHandlers: handlers, features: { supplementalGroupsPolicy: true } });
    t.match(
      nodeStatus(facts, able),
      { runtimeHandlers: [], features: { supplementalGroupsPolicy: false } },
      'a runtime without features clears them',
    );
    t.same([first.runtimeHandlers, first.features], [undefined, undefined]);
    const later = nodeStatus({ ...facts, now: '2026-01-01T00:01:00Z' }, first);
    t.notOk(nodeStatusChanged(first, later));
    t.equal(later.conditions?.[0]?.lastTransitionTime, '2026-01-01T00:00:00Z');
    t.equal(later.conditions?.[0]?.lastHeartbeatTime, '2026-01-01T00:01:00Z');
    const unready = nodeStatus({ ...facts, notReady: 'why', now: '2026-01-01T00:02:00Z' }, later);
    t.ok(nodeStatusChanged(later, unready));
    t.match(unready.conditions?.at(-1), {
      type: 'Ready',
      status: 'False',
      reason: 'KubeletNotReady',
      message: 'why',
      lastTransitionTime: '2026-01-01T00:02:00Z',
    });

    const policyCondition = ({ conditions }: typeof first) => findCondition(conditions, 'NetworkPolicyUnavailable');
    const unenforced = nodeStatus({ ...facts, policyObstacle: 'no nftables' }, first);
    t.equal(policyCondition(first), undefined);
    t.match(policyCondition(unenforced), { status: 'True', message: 'no nftables' });
    t.match(policyCondition(nodeStatus(facts, unenforced)), { status: 'False' });

    // Extended resources are an administrator's: written into the capacity, and allocatable with the next status.
    const dongles = { ...first, capacity: { ...first.capacity, 'example.com/dongle': '4' } };
    const chosen = nodeStatus({ ...facts, capacity: { cpu: '4k', 'example.com/gpu': '8' } }, undefined);
    for (const kind of ['capacity', 'allocatable'] as const)
      t.match(chosen[kind], { cpu: '4k', 'example.com/gpu': '8' }, `the configured ${kind} replaces the machine's`);
    const offered = nodeStatus(facts, dongles);
    t.match(offered, { capacity: { 'example.com/dongle': '4' }, allocatable: { 'example.com/dongle': '4', cpu: '2' } });
    t.ok(nodeStatusChanged(dongles, offered));
    const taken = { ...offered, capacity: first.capacity ?? {} };
    const without = nodeStatus(facts, taken);
    t.same(without.allocatable, first.allocatable);
    t.match(nodeStatusPatch(taken, without), { allocatable: { 'example.com/dongle': null, cpu: '2' } });
    t.same(nodeStatusPatch(first, later), later);
    const dual = { ...later, addresses: ['127.0.0.1', '::1'].map((address) => ({ type: 'InternalIP', address })) };
    for (const [before, after] of [[later, dual] as const, [dual, later] as const]) {
      const patched = applyStrategicMergePatch(
        { status: before },
        { status: nodeStatusPatch(before, after) },
        nodes.model,
      );
      t.same((patched as unknown as Node).status?.addresses, after.addresses);
    }
  },
);

await t.test('each kind of resource pressure sets its own node condition and reason', async (t) => {
  const facts = { name: 'n', nodeIPs: [], maxPods: 1, machine: { cpu: 1, memoryBytes: 1, ephemeralStorageBytes: 1 } };
  for (const [kind, condition] of [
    ['memory', 'MemoryPressure KubeletHasInsufficientMemory'],
    ['disk', 'DiskPressure KubeletHasDiskPressure'],
    ['pid', 'PIDPressure KubeletHasInsufficientPID'],
  ] as const) {
    const pressure = { memory: false, disk: false, pid: false, [kind]: true };
    const { conditions = [] } = nodeStatus({ ...facts, pressure } as unknown as NodeFacts, undefined);
    t.same(
      conditions.filter(({ status }) => status === 'True').map(({ type, reason }) => `${type} ${reason}`),
      [condition, 'Ready KubeletReady'],
    );
  }
});
