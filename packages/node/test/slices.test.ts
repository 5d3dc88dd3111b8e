import t from '@naru/testkit/tap';
import { slicePath, sliceProperties } from '../src/slices.ts';

await t.test('each level of a slice path repeats the names of its ancestors', async (t) => {
  t.equal(
    slicePath('/kubepods/burstable/pod1-2'),
    '/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod1_2.slice',
  );
  t.equal(slicePath('//naru-1/node-1/'), '/naru_1.slice/naru_1-node_1.slice');
  t.equal(slicePath('/'), '/');
});

await t.test('limits become the unit properties of the cgroup version', async (t) => {
  const limits = { cpuShares: 1024, cpuQuota: 12_300, cpuPeriod: 100_000, memoryLimitInBytes: 4096, pidsMax: 7 };
  const amounts = (...args: Parameters<typeof sliceProperties>): string =>
    sliceProperties(...args)
      .flatMap(([name, type, value]) => (type === 't' ? `${name}=${value}` : []))
      .join(' ');
  t.equal(amounts(limits, 2), 'CPUWeight=39 MemoryMax=4096 CPUQuotaPerSecUSec=130000 TasksMax=7');
  t.equal(amounts(limits, 1), 'CPUShares=1024 MemoryLimit=4096 CPUQuotaPerSecUSec=130000 TasksMax=7');
  t.equal(amounts({ cpuShares: 2 }, 2), 'CPUWeight=1');
});
