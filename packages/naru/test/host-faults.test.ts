import t from '@naru/testkit/tap';
import type { Node } from '@naru/api';
import { describeConditions } from '../src/health/node-state.ts';
import { heartbeatsFromNow } from '../src/health/readiness.ts';
import { HostKeeper } from '../src/host/host-keeper.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import { diskThresholdArgs } from '../src/spec/disk-threshold.ts';
import { configure, type ProcessSpec } from '../src/spec/process-spec.ts';

const GB = 1e9;

function kubeletOf(runtime: 'containerd' | 'process'): ProcessSpec {
  const { processes } = describeCluster({ dataDir: '/data', portBase: 6440, kv: 1, apiservers: 1, nodes: 1, runtime });
  return processes.find(({ role }) => role === 'kubelet') as ProcessSpec;
}

await t.test('container nodes get thresholds for disk space and inodes, unless the user has set them', async (t) => {
  const thresholdsOf = (bytes: number, ...settings: readonly string[]): readonly string[] =>
    diskThresholdArgs(configure(kubeletOf('containerd'), settings), bytes).flatMap(
      (each) => /^--eviction-hard=(.*)/u.exec(each)?.[1] ?? [],
    );
  const [space, inodes] = ['nodefs.available<2100Mi', 'nodefs.inodesFree<5%'];
  t.same(thresholdsOf(16 * GB), ['nodefs.available<1525Mi', inodes]);
  t.same(thresholdsOf(1000 * GB), [space, inodes]);
  t.same(thresholdsOf(1000 * GB, 'kubelet.eviction-hard=memory.available<1Gi'), [space, inodes]);
  t.same(thresholdsOf(1000 * GB, 'kubelet.eviction-hard=nodefs.available<0%'), [inodes]);
  t.same(thresholdsOf(1000 * GB, 'kubelet.eviction-hard=nodefs.inodesFree<0%'), [space]);
  t.same(thresholdsOf(1000 * GB, 'kubelet.eviction-hard='), []);
  t.same(diskThresholdArgs(kubeletOf('process'), 16 * GB), []);
});

await t.test('only a heartbeat of this run counts, also if the clock is set during the start', async (t) => {
  let [now, monotonic] = [100_500, 0];
  const isCurrent = heartbeatsFromNow({ now: () => now, monotonic: () => monotonic });
  [now, monotonic] = [105_500, 5000];
  t.same([99_000, 100_000, 105_000, 200_000, Number.NaN].map(isCurrent), [false, true, true, false, false]);
  now = 900_000;
  t.same([99_000, 101_000, 200_000, 899_000].map(isCurrent), [false, true, false, true]);
});

await t.test('nodes with the same problem share a line', async (t) => {
  const node = (name: string, ready: string, disk = 'False'): Node => ({
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name },
    status: {
      conditions: [
        { type: 'Ready', status: ready, message: 'no heartbeat' },
        { type: 'DiskPressure', status: disk },
      ],
    },
  });
  t.same(describeConditions([node('a', 'True'), node('b', 'Unknown'), node('c', 'False'), node('d', 'True', 'True')]), [
    'b, c are NotReady: no heartbeat',
    'd is short of disk space (DiskPressure): new pods wait, and running ones may be evicted',
  ]);
});

await t.test('a part of the host that cannot be restored is a fault, and does not hold up the others', async (t) => {
  const lines: string[] = [];
  let failure: Error | undefined = new Error('no gateway');
  let hasRules = false;
  const parts = {
    routes: async () => await (failure === undefined ? Promise.resolve(false) : Promise.reject(failure)),
    rules: async () => await Promise.resolve(!hasRules && (hasRules = true)),
  };
  await using keeper = new HostKeeper({ parts, diagnose: async () => await Promise.resolve([]) }, (line) =>
    lines.push(line),
  );
  const fault = "cannot restore the cluster's routes on this host: no gateway";
  t.same([await keeper.faults(), await keeper.faults()], [[fault], [fault]]);
  failure = undefined;
  t.same(await keeper.faults(), []);
  t.same(lines, ["restored the cluster's rules on this host", fault], 'each is printed once');
});
