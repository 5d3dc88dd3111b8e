// Upstream's algorithm as tables, and the controller between a target and its metrics.
import { horizontalPodAutoscalers, pods, type HorizontalPodAutoscaler, type Pod, type Stored } from '@naru/api';
import type { FakeReactor } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { decide, recordScaleEvent, type Behavior, type History } from '../src/podautoscaler/plan/behavior.ts';
import { HorizontalPodAutoscalerController } from '../src/podautoscaler/horizontal-pod-autoscaler-controller.ts';
import {
  replicasForAverage,
  replicasForShare,
  replicasForTotal,
  replicasForUtilization,
  type PodMetrics,
} from '../src/podautoscaler/plan/replica.ts';
import { pod } from './pods.ts';
import { Running } from './running.ts';

const nowMs = Date.parse('2026-01-01T12:00:00Z');
const options = {
  nowMs,
  tolerance: { scaleUp: 0.1, scaleDown: 0.1 },
  cpuInitializationPeriodMs: 300_000,
  initialReadinessDelayMs: 30_000,
};

interface Fact {
  /** Thousandths of a core; undefined: no metrics. */
  readonly cpu?: number;
  readonly phase?: string;
  readonly ready?: boolean;
  /** Seconds since the pod's start, and since it became ready or not. */
  readonly age?: number;
  readonly readySince?: number;
}

/** Pods that request a core each. */
function observe(facts: readonly Fact[]): { readonly pods: readonly Stored<Pod>[]; readonly metrics: PodMetrics } {
  const secondsAgo = (seconds: number): string => new Date(nowMs - seconds * 1000).toISOString();
  const all = facts.map(({ phase = 'Running', ready = true, age = 3600, readySince = age - 1 }, i): Stored<Pod> => {
    const made = pod(`p${i}`, { phase, ready });
    const [condition] = made.status?.conditions ?? [];
    return {
      ...made,
      spec: { containers: [{ name: 'c', image: 'i', resources: { requests: { cpu: '1' } } }] },
      status: {
        ...made.status,
        startTime: secondsAgo(age),
        conditions: [
          { ...condition, type: 'Ready', status: ready ? 'True' : 'False', lastTransitionTime: secondsAgo(readySince) },
        ],
      },
    };
  });
  const metrics = new Map(
    facts.flatMap(({ cpu }, i) =>
      cpu === undefined ? [] : [[`p${i}`, { value: cpu, timestamp: nowMs, windowMs: 15_000 }] as const],
    ),
  );
  return { pods: all, metrics };
}

await t.test("a utilization target gives the replica count from the pods' usage and requests", (t) => {
  const cases: readonly [title: string, facts: readonly Fact[], percent: number, replicas: number, current: number][] =
    [
      ['all pods above the target', [{ cpu: 300 }, { cpu: 500 }, { cpu: 700 }], 30, 5, 50],
      ['all pods below the target', [{ cpu: 100 }, { cpu: 300 }, { cpu: 500 }, { cpu: 250 }, { cpu: 250 }], 50, 3, 28],
      ['within the tolerance', [{ cpu: 1010 }, { cpu: 1030 }, { cpu: 1020 }], 100, 3, 102],
      ['a starting pod counts as idle', [{ cpu: 100, ready: false, age: 60 }, { cpu: 500 }, { cpu: 700 }], 30, 4, 60],
      [
        'the CPU spike of a pod that has just started is ignored',
        [{ cpu: 3000, age: 20, readySince: 5 }, { cpu: 500 }],
        50,
        2,
        50,
      ],
      [
        'a pod that has become unready counts',
        [{ cpu: 1000, ready: false, readySince: 10 }, { cpu: 1000 }],
        50,
        4,
        100,
      ],
      ['pending pods count as idle', [{ phase: 'Pending' }, { cpu: 900 }], 30, 3, 90],
      ['failed pods do not count', [{ phase: 'Failed', cpu: 900 }, { cpu: 600 }], 30, 2, 60],
      ['pods without metrics count as idle when scaling up', [{}, { cpu: 1000 }], 50, 2, 100],
      [
        'pods without metrics count as busy when scaling down',
        [{}, { cpu: 100 }, { cpu: 100 }, { cpu: 100 }],
        50,
        3,
        10,
      ],
    ];
  for (const [title, facts, percent, replicas, current] of cases) {
    const input = { ...observe(facts), currentReplicas: facts.length };
    t.match(replicasForUtilization(input, { percent, resource: 'cpu' }, options), { replicas, current }, title);
  }
  const none = { ...observe([{ cpu: 1 }]), currentReplicas: 1 };
  t.throws(() => replicasForUtilization(none, { percent: 50, resource: 'memory' }, options), {
    message: 'missing request for memory in container c of Pod p0',
  });
  t.throws(() => replicasForUtilization({ ...none, metrics: new Map() }, { percent: 50, resource: 'cpu' }, options), {
    message: 'did not receive metrics for targeted pods (pods might be unready)',
  });
  const [alone] = none.pods;
  if (alone?.spec === undefined) throw new Error('a pod');
  const whole = { ...alone, spec: { ...alone.spec, resources: { requests: { cpu: '2' } } } };
  const busy = { ...observe([{ cpu: 1800 }]), currentReplicas: 1, pods: [whole] };
  const share = replicasForUtilization(busy, { percent: 30, resource: 'cpu' }, options);
  t.match(share, { replicas: 3, current: 90 }, 'pod-level requests count');
  t.end();
});

await t.test('average, total and per-pod value targets give their replica counts', (t) => {
  const input = { ...observe([{ cpu: 20_000 }, { cpu: 10_000 }, { cpu: 30_000 }]), currentReplicas: 3 };
  t.match(replicasForAverage(input, { average: 15_000 }, options), { replicas: 4, current: 20_000 });
  t.match(replicasForTotal(input, { value: 20_000, target: 15_000 }, options), { replicas: 4 });
  t.match(replicasForTotal({ ...input, currentReplicas: 0 }, { value: 1, target: 15_000 }, options), { replicas: 1 });
  t.match(replicasForShare(3, { value: 8600, target: 2000 }, options), { replicas: 5, current: 2867 });
  t.match(replicasForShare(3, { value: 6100, target: 2000 }, options), { replicas: 3 });
  t.end();
});

await t.test('the scaling behavior limits the rate of change', (t) => {
  const start = (...recommendations: readonly [secondsAgo: number, replicas: number][]): History => ({
    recommendations: recommendations.map(([ago, replicas]) => ({ at: nowMs - ago * 1000, replicas })),
    ups: [],
    downs: [],
  });
  const fast: Behavior = {
    scaleUp: { stabilizationWindowSeconds: 60 },
    scaleDown: { stabilizationWindowSeconds: 0, policies: [{ type: 'Pods', value: 2, periodSeconds: 60 }] },
  };
  const cases: readonly [
    title: string,
    from: number,
    request: number,
    behavior: Behavior | undefined,
    history: History,
    to: number,
    reasons: readonly string[],
  ][] = [
    ['up', 3, 5, undefined, start(), 5, ['ReadyForNewScale', 'DesiredWithinRange']],
    ['at most twice as many', 3, 9, undefined, start(), 6, ['ReadyForNewScale', 'ScaleUpLimit']],
    ['scaling up to four is always allowed', 1, 9, undefined, start(), 4, ['ReadyForNewScale', 'ScaleUpLimit']],
    ['at most maxReplicas', 8, 12, undefined, start(), 10, ['ReadyForNewScale', 'TooManyReplicas']],
    ['down after five minutes', 5, 2, undefined, start([301, 5]), 2, ['ReadyForNewScale', 'DesiredWithinRange']],
    [
      'no scale-down within five minutes',
      5,
      2,
      undefined,
      start([290, 4]),
      4,
      ['ScaleDownStabilized', 'DesiredWithinRange'],
    ],
    ['at least minReplicas', 5, 0, undefined, start(), 1, ['ReadyForNewScale', 'TooFewReplicas']],
    ['scale-up is stabilized for a minute', 2, 6, fast, start([50, 3]), 3, ['ScaleUpStabilized', 'DesiredWithinRange']],
    ['scale-down is limited to two pods a minute', 8, 1, fast, start(), 6, ['ReadyForNewScale', 'ScaleDownLimit']],
    [
      'the scale-down limit is used up',
      6,
      1,
      fast,
      recordScaleEvent(start(), 8, 6, nowMs - 30_000),
      6,
      ['ReadyForNewScale', 'ScaleDownLimit'],
    ],
    [
      'scale-up is disabled',
      2,
      6,
      { scaleUp: { selectPolicy: 'Disabled' } },
      start(),
      2,
      ['ReadyForNewScale', 'ScaleUpLimit'],
    ],
  ];
  for (const [title, currentReplicas, desiredReplicas, behavior, history, to, reasons] of cases) {
    const request = { currentReplicas, desiredReplicas, minReplicas: 1, maxReplicas: 10 };
    const { replicas, conditions } = decide(request, behavior, history, { nowMs, downscaleStabilizationMs: 300_000 });
    t.same({ replicas, reasons: conditions.map(({ reason }) => reason) }, { replicas: to, reasons }, title);
  }
  const request = { currentReplicas: 4, desiredReplicas: 8, minReplicas: 1, maxReplicas: 10 };
  t.equal(decide(request, undefined, start(), { nowMs, downscaleStabilizationMs: 0 }).replicas, 8, 'no stabilization');
  t.end();
});

/** As many as there may be: the fake server makes none. */
const PODS = 10;

/** A Deployment's size, and its pods' CPU usage. */
class Load {
  replicas = 1;
  /** Millicores per pod; undefined if the metrics API is unavailable. */
  cpu: number | undefined = 200;

  readonly answer: FakeReactor = ({ method, path, body }, response) => {
    const json = (value: unknown, status = 200): true => {
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(value));
      return true;
    };
    if (path === '/apis/apps/v1')
      return json({
        resources: [
          { name: 'deployments', kind: 'Deployment' },
          { name: 'deployments/scale', kind: 'Scale' },
        ],
      });
    if (path.endsWith('/deployments/web/scale')) {
      if (method === 'PUT') this.replicas = (body as { readonly spec: { readonly replicas: number } }).spec.replicas;
      const { replicas } = this;
      return json({ metadata: { name: 'web' }, spec: { replicas }, status: { replicas, selector: 'app=web' } });
    }
    if (!path.startsWith('/apis/metrics.k8s.io/')) return false;
    if (this.cpu === undefined) return json({ kind: 'Status', code: 503, message: 'service unavailable' }, 503);
    const containers = [{ name: 'c', usage: { cpu: `${this.cpu}m`, memory: '1Mi' } }];
    const timestamp = '2026-01-01T00:00:00Z';
    const item = (name: string) => ({ metadata: { name }, timestamp, window: '15.0s', containers });
    return json({ items: Array.from({ length: PODS }, (_, i) => item(`web-${i}`)) });
  };
}

/** A controller with the pods of `load` and an autoscaler of them. */
async function startWith(
  load: Load,
  spec: Partial<NonNullable<HorizontalPodAutoscaler['spec']>> = {},
): Promise<Running> {
  const running = await Running.start(
    (context) => [new HorizontalPodAutoscalerController(context)],
    {},
    (server) => (server.reactor = load.answer),
  );
  const { client } = running;
  for (let i = 0; i < PODS; i++)
    await client.create(pods, {
      ...pod(`web-${i}`, { labels: { app: 'web' } }),
      spec: { containers: [{ name: 'c', image: 'i', resources: { requests: { cpu: '100m' } } }] },
      status: {
        phase: 'Running',
        startTime: '2020-01-01T00:00:00Z',
        conditions: [{ type: 'Ready', status: 'True', lastTransitionTime: '2020-01-01T00:00:00Z' }],
      },
    });
  await client.create(horizontalPodAutoscalers, {
    apiVersion: 'autoscaling/v2',
    kind: 'HorizontalPodAutoscaler',
    metadata: { name: 'web', namespace: 'default' },
    spec: {
      scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' },
      minReplicas: 2,
      maxReplicas: 10,
      metrics: [
        { type: 'Resource', resource: { name: 'cpu', target: { type: 'Utilization', averageUtilization: 100 } } },
      ],
      ...spec,
    },
  });
  return running;
}

await t.test('a Deployment is scaled with its load, and keeps its size without metrics', async (t) => {
  const load = new Load();
  await using running = await startWith(load);
  const { client } = running;
  const namespace = 'default';
  const status = async (): Promise<HorizontalPodAutoscaler['status']> =>
    (await client.get(horizontalPodAutoscalers, 'web', { namespace })).status;
  await running.advanceUntil(() => load.replicas === 2);
  load.cpu = undefined;
  await running.advanceUntil(async () => (await running.reasons('web')).includes('FailedGetResourceMetric'));
  t.equal(load.replicas, 2, 'minReplicas at once, without metrics');
  load.cpu = 200;
  await running.advanceUntil(() => load.replicas > 2);
  await running.advanceUntil(async () => (await running.reasons('web')).includes('SuccessfulRescale'));
  const found = await running.advanceUntil(async () => {
    const now = await status();
    return now?.currentMetrics !== undefined && now;
  });
  t.match(found, {
    currentMetrics: [
      { type: 'Resource', resource: { name: 'cpu', current: { averageUtilization: 200, averageValue: '200m' } } },
    ],
  });
  t.ok(found.conditions?.some(({ type, reason }) => type === 'ScalingActive' && reason === 'ValidMetricFound'));
  load.cpu = 10;
  const before = load.replicas;
  await running.clock.advance(120_000);
  t.ok(load.replicas >= before, 'no scale-down within the stabilization window');
  await running.clock.advance(300_000);
  t.equal(load.replicas, 2);
  const { spec } = await client.get(horizontalPodAutoscalers, 'web', { namespace });
  const rival = {
    apiVersion: 'autoscaling/v2',
    kind: 'HorizontalPodAutoscaler',
    metadata: { name: 'rival', namespace },
  };
  await client.create(horizontalPodAutoscalers, { ...rival, spec });
  await running.advanceUntil(async () => (await running.reasons('rival')).includes('AmbiguousSelector'));
  load.cpu = 200;
  await running.clock.advance(60_000);
  t.equal(load.replicas, 2, 'two autoscalers that select the same pods do not scale');
  const { conditions } = (await status()) ?? {};
  t.match(
    conditions?.find(({ type }) => type === 'ScalingActive')?.message,
    'pods by selector app=web are controlled by multiple HPAs: [{rival default} {web default}]',
  );
});

await t.test('the initial size leaves the stabilization window, also while metrics are missing', async (t) => {
  const load = new Load();
  [load.replicas, load.cpu] = [6, undefined];
  await using running = await startWith(load);
  await running.advanceUntil(async () => (await running.reasons('web')).includes('FailedGetResourceMetric'));
  const { clock } = running;
  const foundMs = clock.now();
  await clock.advance(290_000);
  load.cpu = 10;
  await running.advanceUntil(() => load.replicas === 2);
  t.ok(clock.now() - foundMs < 400_000);
});

await t.test('pods that are added to reach minReplicas count toward the scale-up limit', async (t) => {
  const load = new Load();
  const policies = [{ type: 'Pods', value: 4, periodSeconds: 600 }];
  await using running = await startWith(load, { minReplicas: 3, behavior: { scaleUp: { policies } } });
  await running.advanceUntil(() => load.replicas === 3);
  await running.clock.advance(15_000);
  t.equal(load.replicas, 5);
});

await t.test('an autoscaler that is deleted during its sync does not block its successor', async (t) => {
  const load = new Load();
  await using running = await startWith(load);
  const { client, clock, server } = running;
  const namespace = 'default';
  const old = await client.get(horizontalPodAutoscalers, 'web', { namespace });
  await running.advanceUntil(() => load.replicas === 10);
  let respond: (() => unknown) | undefined;
  server.reactor = (request, response) => {
    if (respond !== undefined || !request.path.endsWith('/scale')) return load.answer(request, response);
    respond = () => load.answer(request, response);
    return true;
  };
  const resume = await running.advanceUntil(() => respond ?? false);
  await client.delete(horizontalPodAutoscalers, 'web', { namespace });
  await clock.advance(1);
  resume();
  await client.create(horizontalPodAutoscalers, { ...old, metadata: { name: 'successor', namespace } });
  load.replicas = 2;
  await clock.advance(60_000);
  t.equal(load.replicas, 10);
});

await t.test('utilization leaves out the pod overhead, and saturates at the int32 limit', async (t) => {
  const spec = { containers: [], resources: { requests: { memory: '1' } }, overhead: { memory: '1' } };
  const utilization = (value: number): number => {
    const metrics = new Map([['a', { value, timestamp: nowMs, windowMs: 0 }]]);
    const input = { currentReplicas: 1, pods: [{ ...pod('a'), spec }], metrics };
    return replicasForUtilization(input, { percent: 50, resource: 'memory' }, options).current;
  };
  t.equal(utilization(1000), 100);
  t.equal(utilization(1e12), 2 ** 31 - 1);
});
