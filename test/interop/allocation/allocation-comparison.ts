/** Whether a pod's claims can be allocated on each node, and with which devices. */
import { isDeepStrictEqual } from 'node:util';
import {
  deviceClasses,
  namespaces,
  nodes,
  pods,
  resourceClaims,
  resourceSlices,
  type Pod,
  type Resource,
  type ResourceClaim,
} from '@naru/api';
import { RestClient } from '@naru/client';
import { eventually, startControlPlaneProcesses } from '@naru/testkit';
import { ScenarioCluster } from '../../../packages/scheduler/test/scenario-cluster.ts';
import type { Comparison, Side } from '../comparison.ts';
import { allocationCases, nodeNames, zones, type AllocationCase } from './allocation-cases.ts';

const RECORDED_CASES = 100;
const BATCH = 300;
const gates = '--feature-gates=DRAConsumableCapacity=true,DRADeviceTaints=true,DRAPartitionableDevices=true';

type Item = readonly [resource: Resource, name: string, fields: object];
/** The outcome on each node. */
type Answer = Record<string, unknown>;

/** The objects that exist before the pod. 1.34 expects counters in the slice of their devices, and later versions in their own. */
function inventoryOf({ name, driver, pools, classes, allocated }: AllocationCase, side: Side): Item[] {
  const slices = pools.flatMap(({ name: pool, nodes, slices, sharedCounters, hasStaleSlice }) => {
    const parts: object[] = slices.map((devices) => ({ devices, ...(side === 'upstream' && { sharedCounters }) }));
    if (side === 'ours' && sharedCounters !== undefined) parts.push({ sharedCounters });
    const current = parts.map((part) => ({
      ...part,
      pool: { name: pool, generation: 2, resourceSliceCount: parts.length },
    }));
    const stale = { devices: [{ name: 'stale' }], pool: { name: pool, generation: 1, resourceSliceCount: 1 } };
    return [...current, ...(hasStaleSlice ? [stale] : [])].map((spec, i): Item => [
      resourceSlices,
      `${name}-${pool}-${i}`,
      { spec: { driver, ...nodes, ...spec } },
    ]);
  });
  const other = {
    spec: { devices: { requests: [{ name: 'r', exactly: { deviceClassName: `${name}-any` } }] } },
    status: { allocation: { devices: { results: allocated } } },
  };
  return [
    ...slices,
    ...Object.entries(classes).map(([className, spec]): Item => [deviceClasses, className, { spec }]),
    [resourceClaims, `${name}-other`, other],
  ];
}

/** The claims, and then the pod, which may run only on one node. */
function workloadOf({ name, claims }: AllocationCase, node: string): Item[] {
  const spec = {
    containers: [{ name: 'c', image: 'app' }],
    schedulerName: 'default-scheduler',
    tolerations: [{ operator: 'Exists' }],
    nodeSelector: { 'kubernetes.io/hostname': node },
    resourceClaims: claims.map((_, i) => ({ name: `c${i}`, resourceClaimName: `${name}-${i}` })),
  };
  return [
    ...claims.map((devices, i): Item => [resourceClaims, `${name}-${i}`, { spec: { devices } }]),
    [pods, name, { spec }],
  ];
}

const nodeItems = Object.entries(zones).map(([name, zone]): Item => [
  nodes,
  name,
  { metadata: { labels: { 'kubernetes.io/hostname': name, zone } }, status: { allocatable: { pods: '1000' } } },
]);

/** The deterministic parts of an allocation. 1.34 repeats a class's configuration for each request, so it is listed by request. */
function summaryOf({ status }: ResourceClaim): object {
  const { devices: { results = [], config = [] } = {}, nodeSelector } = status?.allocation ?? {};
  return {
    nodeSelector,
    results: results.map(({ request, device, adminAccess = false, consumedCapacity, shareID }) => {
      const applies = config.filter(
        ({ requests }) => requests?.some((each) => each === request || request.startsWith(`${each}/`)) ?? true,
      );
      const sources = [...new Set(applies.map(({ source }) => source))];
      return { request, device, adminAccess, consumedCapacity, isShared: shareID !== undefined, sources };
    }),
  };
}

/** Undefined until the scheduler has tried the pod. */
function outcomeOf({ isOrdered }: AllocationCase, pod: Pod | undefined, claims: readonly ResourceClaim[]): unknown {
  if (pod?.spec?.nodeName !== undefined) return isOrdered ? claims.map(summaryOf) : 'fits';
  const { reason, message = '' } = pod?.status?.conditions?.find(({ type }) => type === 'PodScheduled') ?? {};
  if (reason === 'Unschedulable') return message.includes('1 cannot allocate all claims') ? 'does not fit' : message;
  // Which obstacle the search meets first depends on the order of the devices.
  if (reason !== undefined && !isOrdered) return 'does not fit';
  return (
    reason &&
    (/CEL runtime error: no such key: \w+|a claim constraint would not be satisfied/u.exec(message)?.[0] ?? message)
  );
}

interface ControlPlane extends AsyncDisposable {
  readonly client: RestClient;
  /** `feature` is the feature gate that upstream's scheduler needs, or ''. */
  readonly startScheduler: (feature: string) => Promise<AsyncDisposable>;
}

async function startOurs(): Promise<ControlPlane> {
  const processes = await startControlPlaneProcesses('system:kube-scheduler');
  const startScheduler = async (): Promise<AsyncDisposable> => {
    const { child, exited } = await processes.start('scheduler', ['--leader-elect=false']);
    return {
      async [Symbol.asyncDispose]() {
        child.kill('SIGKILL');
        await exited;
      },
    };
  };
  return { ...processes, startScheduler };
}

async function startUpstream(): Promise<ControlPlane> {
  const { UpstreamParts } = await import('../upstream-parts.ts');
  await using starting = new AsyncDisposableStack();
  const parts = starting.use(await UpstreamParts.prepare());
  await parts.startApiserver('upstream', gates, '--runtime-config=resource.k8s.io/v1alpha3=true');
  const server = `https://127.0.0.1:${parts.port}`;
  const client = starting.use(new RestClient({ server, bearerToken: 'secret', insecureSkipTlsVerify: true }));
  const flags = [`--kubeconfig=${parts.kubeconfig}`, '--secure-port=0', '--leader-elect=false', '--kube-api-qps=5000'];
  const startScheduler = async (feature: string): Promise<AsyncDisposable> => {
    const gate = feature === '' ? [] : [`--feature-gates=${feature}=true`];
    return await Promise.resolve(parts.start('kube-scheduler', 'upstream', [...flags, ...gate]));
  };
  const stack = starting.move();
  return { client, startScheduler, [Symbol.asyncDispose]: async () => await stack.disposeAsync() };
}

async function observe(side: Side, cases: readonly AllocationCase[], log: (line: string) => void): Promise<Answer[]> {
  await using controlPlane = await (side === 'ours' ? startOurs() : startUpstream());
  const { client, startScheduler } = controlPlane;
  await ScenarioCluster.prepare(client);
  const labels = { 'resource.kubernetes.io/admin-access': 'true' };
  await client.patch(namespaces, 'default', 'merge', { metadata: { labels } });
  const create = async (items: readonly Item[], feature = ''): Promise<ScenarioCluster> => {
    const cluster = new ScenarioCluster(client, async () => await startScheduler(feature));
    for (const [resource, name, fields] of items) {
      await cluster.create(resource, name, fields);
      if (resource === resourceClaims && 'status' in fields)
        await cluster.patch(resource, name, { status: fields.status }, 'status');
    }
    return cluster;
  };
  await create(nodeItems);
  const answers = new Map(cases.map((each): [AllocationCase, Answer] => [each, {}]));
  const batches = Map.groupBy(
    cases,
    ({ feature }, i) => `${side === 'upstream' ? feature : ''} ${Math.floor(i / BATCH)}`,
  );
  for (const [name, batch] of batches) {
    await using _inventory = await create(batch.flatMap((each) => inventoryOf(each, side)));
    for (const node of nodeNames) {
      await using cluster = await create(
        batch.flatMap((each) => workloadOf(each, node)),
        batch[0]?.feature,
      );
      await cluster.startScheduler();
      for (const each of batch) {
        const read = async () => {
          const pod = await cluster.pod(each.name);
          const claims = await Promise.all(each.claims.map(async (_, j) => await cluster.claim(`${each.name}-${j}`)));
          return outcomeOf(each, pod, claims) ?? false;
        };
        Object.assign(answers.get(each) ?? {}, { [node]: await eventually(read) });
      }
    }
    log(`batch ${name}`);
  }
  return [...answers.values()];
}

export const allocationComparison: Comparison<AllocationCase, Answer> = {
  name: 'allocation',
  setup: gates,
  requests: allocationCases(RECORDED_CASES),
  observe,
  check(t, exchanges) {
    for (const { request, ours, upstream } of exchanges)
      if (!isDeepStrictEqual(ours, upstream)) t.strictSame(ours, upstream, request.name);
    const outcomes = exchanges.flatMap(({ upstream }) => Object.values(upstream));
    const fitting = outcomes.filter((each) => each === 'fits' || Array.isArray(each)).length;
    t.ok(fitting > outcomes.length / 4 && fitting < (outcomes.length * 3) / 4, `${fitting} of ${outcomes.length} fit`);
  },
};
