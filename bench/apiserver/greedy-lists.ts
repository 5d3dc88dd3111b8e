import { setTimeout as delay } from 'node:timers/promises';
import { none, type Side } from '../compare.ts';
import { median } from '../machine.ts';
import type { Row } from '../row.ts';
import { ApiSystem, WORKLOAD_TOKEN, WORKLOAD_USER } from './api-system.ts';
import { compareServers } from './compare-servers.ts';
import { load, podName, type Effort } from './loads.ts';
import { NAMESPACE, pod } from './objects.ts';

const PODS = 2000;
const LISTS = { method: 'GET', path: '/api/v1/pods', contentType: 'application/vnd.kubernetes.protobuf' } as const;
const LEASES = '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases';
const LEASE_PAUSE_MS = 50;

async function prepare(side: Side): Promise<ApiSystem> {
  await using cleanup = new AsyncDisposableStack();
  const system = cleanup.use(await ApiSystem.prepare(side));
  await system.startApiserver(['--max-requests-inflight=400', '--max-mutating-requests-inflight=200']);
  await system.createServiceAccount();
  await system.createAll(
    `/api/v1/namespaces/${NAMESPACE}/pods`,
    Array.from({ length: PODS }, (_, i) => pod(podName(String(i)))),
  );
  const apiGroup = 'rbac.authorization.k8s.io';
  await system.call('POST', `/apis/${apiGroup}/v1/clusterrolebindings`, {
    metadata: { name: 'workload' },
    roleRef: { apiGroup, kind: 'ClusterRole', name: 'cluster-admin' },
    subjects: [{ apiGroup, kind: 'User', name: WORKLOAD_USER }],
  });
  await system.call('POST', LEASES, { metadata: { name: 'leader' }, spec: {} });
  cleanup.move();
  return system;
}

/** Updates a Lease again and again, while one ServiceAccount keeps this many lists in flight. */
async function updateBesideLists(
  system: ApiSystem,
  connections: number,
  seconds: number,
): Promise<Record<string, number>> {
  let lease = JSON.parse(await system.call('GET', `${LEASES}/leader`)) as object;
  const endMs = performance.now() + seconds * 1000;
  const update = async (): Promise<number[]> => {
    const times: number[] = [];
    for (await delay(1000); performance.now() < endMs; await delay(LEASE_PAUSE_MS)) {
      const beganMs = performance.now();
      const body = { ...lease, spec: { holderIdentity: String(beganMs) } };
      lease = JSON.parse(await system.call('PUT', `${LEASES}/leader`, body)) as object;
      times.push(performance.now() - beganMs);
    }
    return times;
  };
  const [times, lists] = await Promise.all([
    update(),
    load(system, { ...LISTS, connections, token: WORKLOAD_TOKEN }, seconds),
  ]);
  return { ...lists, leaseMs: median(times), leaseMaxMs: Math.max(...times), mib: await system.residentMiB() };
}

/** The cost of protobuf lists, and what they do to a leader's Lease. */
export async function measureGreedyLists({ rounds, listSeconds, seconds }: Effort): Promise<readonly Row[]> {
  await using ours = await prepare('ours');
  await using theirs = await prepare('theirs');
  const systems = { ours, theirs };
  const repeated = await compareServers(rounds, async (side) => {
    const { cpuMicros = Number.NaN } = await load(systems[side], { ...LISTS, connections: 1 }, seconds);
    return { cpuMs: cpuMicros / 1000 };
  });
  const must = { kind: 'at most', ratio: 0.5 } as const;
  const work = `CPU per protobuf list of ${PODS.toLocaleString('en')} Pods`;
  const rows: Row[] = [{ work: `${work}, repeated`, unit: 'ms', ...(repeated['cpuMs'] ?? none), must }];
  for (const count of [10, 100]) {
    const figures = await compareServers(1, async (side) => await updateBesideLists(systems[side], count, listSeconds));
    rows.push(
      {
        work: `Lease update beside ${count} protobuf lists`,
        unit: 'ms',
        ...(figures['leaseMs'] ?? none),
        must: { kind: 'at most', ratio: 1 },
      },
      { work: '  slowest', unit: 'ms', ...(figures['leaseMaxMs'] ?? none) },
      { work: '  lists', unit: '/s', ...(figures['perSecond'] ?? none) },
      { work: '  resident memory', unit: 'MiB', ...(figures['mib'] ?? none) },
    );
  }
  return rows;
}
