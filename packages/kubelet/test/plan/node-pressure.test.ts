import t from '@naru/testkit/tap';
import { nodeStatus, type NodeFacts } from '../../src/plan/node-status.ts';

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
