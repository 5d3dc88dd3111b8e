import t from '@naru/testkit/tap';
import {
  daemonSets,
  formatTime,
  statefulSets,
  type ClusterRole,
  type Job,
  type PodDisruptionBudget,
  type Stored,
} from '@naru/api';
import { planRules } from '../src/clusterrole-aggregation/plan.ts';
import { planDisruption } from '../src/disruption/plan.ts';
import {
  planHistory,
  planTruncation,
  REVISION_HASH_LABEL,
  templateOf,
  type RevisionOwner,
} from '../src/history/plan.ts';
import { ttlLeftMs } from '../src/ttl-after-finished/plan.ts';
import { pod } from './pods.ts';

const NOW_MS = Date.UTC(2026, 0, 1, 12);
const HASH = 'controller-revision-hash';

await t.test('each template has one ControllerRevision, and a rollback makes it the latest', (t) => {
  const owner = (image: string): RevisionOwner => ({
    object: {
      apiVersion: 'apps/v1',
      kind: 'DaemonSet',
      metadata: { name: 'a', namespace: 'default', uid: 'o', annotations: { 'kubernetes.io/change-cause': image } },
    },
    resource: { kind: 'DaemonSet', group: 'apps', version: 'v1' } as RevisionOwner['resource'],
    template: { metadata: { labels: { app: 'a' } }, spec: { containers: [{ name: 'c', image }] } },
    collisionCount: undefined,
    hashLabel: HASH,
  });
  const first = planHistory(owner('v1'), []);
  t.match(first, {
    write: 'create',
    update: { revision: 1, metadata: { namespace: 'default', ownerReferences: [{ uid: 'o' }] } },
  });
  t.same(templateOf(first.update), owner('v1').template);
  t.equal(
    JSON.stringify(first.update.data),
    '{"spec":{"template":{"$patch":"replace","metadata":{"labels":{"app":"a"}},"spec":{"containers":[{"image":"v1","name":"c"}]}}}}',
    'as kubectl 1.34 encodes it',
  );
  const metadata = { creationTimestamp: '2020-01-01T00:00:00Z' };
  t.match(planHistory({ ...owner('v1'), template: { metadata } }, []).update.data, {
    spec: { template: { metadata } },
  });
  const { name, labels, annotations } = first.update.metadata;
  t.same(labels, { app: 'a', [HASH]: name.slice('a-'.length) });
  t.same(annotations, { 'kubernetes.io/change-cause': 'v1' });
  t.match(planHistory(owner('v1'), [first.update]), { write: 'none', update: first.update });
  const second = planHistory(owner('v2'), [first.update]);
  t.match(second, { write: 'create', update: { revision: 2 } });
  const back = planHistory(owner('v1'), [first.update, second.update]);
  t.match(back, { write: 'update', update: { revision: 3, metadata: { name: first.update.metadata.name ?? '' } } });
  t.same(planTruncation(back.all, new Set([back.update.metadata.name ?? '']), 0), [second.update]);
  t.same(planTruncation(back.all, new Set([back.update.metadata.name ?? '']), 1), []);
  t.end();
});

await t.test('a revision that release 022c0b7a stored still matches its template', (t) => {
  const metadata = { labels: { app: 'statefulset' } };
  const spec = {
    containers: [
      {
        args: ['a && b'],
        image: 'v:2',
        imagePullPolicy: 'IfNotPresent',
        name: 'c',
        resources: {},
        terminationMessagePath: '/dev/termination-log',
        terminationMessagePolicy: 'File',
      },
    ],
    dnsPolicy: 'ClusterFirst',
    restartPolicy: 'Always',
    schedulerName: 'default-scheduler',
    securityContext: {},
    terminationGracePeriodSeconds: 0,
  };
  const stored = {
    apiVersion: 'apps/v1',
    kind: 'ControllerRevision',
    metadata: { name: 'statefulset-bfdfb569d', labels: { ...metadata.labels, [REVISION_HASH_LABEL]: 'bfdfb569d' } },
    data: { spec: { template: { $patch: 'replace', metadata: { creationTimestamp: null, ...metadata }, spec } } },
    revision: 2,
  };
  for (const time of [{}, { creationTimestamp: '2020-01-01T00:00:00Z' }]) {
    const owner: RevisionOwner = {
      object: { apiVersion: 'apps/v1', kind: 'StatefulSet', metadata: { name: 'statefulset', uid: 'o' } },
      resource: statefulSets,
      template: { metadata: { ...metadata, ...time }, spec },
      collisionCount: 0,
      hashLabel: REVISION_HASH_LABEL,
    };
    t.strictSame(planHistory(owner, [stored]), { write: 'none', update: stored, all: [stored] });
  }
  t.end();
});

await t.test('disruptionsAllowed follows from minAvailable, maxUnavailable and the disrupted pods', (t) => {
  const budget = (spec: PodDisruptionBudget['spec'], status?: PodDisruptionBudget['status']): PodDisruptionBudget => ({
    apiVersion: 'policy/v1',
    kind: 'PodDisruptionBudget',
    metadata: { name: 'b', namespace: 'default', generation: 1 },
    ...(spec === undefined ? {} : { spec }),
    ...(status === undefined ? {} : { status }),
  });
  const four = [pod('a'), pod('b'), pod('c'), pod('d', { ready: false })];
  const allowed = (each: PodDisruptionBudget): number | undefined =>
    planDisruption({ budget: each, pods: four, expectedScale: 4, nowMs: NOW_MS, now: formatTime(NOW_MS) }).status
      .disruptionsAllowed;
  t.equal(allowed(budget({})), 0);
  t.equal(allowed(budget({ minAvailable: 0 })), 3);
  t.equal(allowed(budget({ minAvailable: 2 })), 1);
  t.equal(allowed(budget({ minAvailable: 3 })), 0);
  t.equal(allowed(budget({ minAvailable: '50%' })), 1);
  t.equal(allowed(budget({ maxUnavailable: 1 })), 0);
  t.equal(allowed(budget({ maxUnavailable: 2 })), 1);
  t.equal(
    planDisruption({
      budget: budget({ maxUnavailable: 2 }),
      pods: four,
      expectedScale: undefined,
      nowMs: NOW_MS,
      now: formatTime(NOW_MS),
    }).status.disruptionsAllowed,
    0,
    'no disruption is allowed while the scale is unknown',
  );
  const status = {
    currentHealthy: 0,
    desiredHealthy: 0,
    disruptionsAllowed: 0,
    expectedPods: 0,
    disruptedPods: { a: formatTime(NOW_MS - 60_000), gone: formatTime(NOW_MS), b: formatTime(NOW_MS - 130_000) },
  };
  const plan = planDisruption({
    budget: budget({ minAvailable: 1 }, status),
    pods: four,
    expectedScale: 4,
    nowMs: NOW_MS,
    now: formatTime(NOW_MS),
  });
  t.match(plan, { requeueAfterMs: 60_000, status: { currentHealthy: 2, disruptionsAllowed: 1 } });
  t.same(
    Object.keys(plan.status.disruptedPods ?? {}),
    ['a'],
    'only a recent eviction of an existing pod stays in disruptedPods',
  );
  t.end();
});

await t.test('a finished Job expires after ttlSecondsAfterFinished', (t) => {
  const finished: Job = {
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: { name: 'j' },
    spec: { template: {}, ttlSecondsAfterFinished: 10 },
    status: { conditions: [{ type: 'Complete', status: 'True', lastTransitionTime: formatTime(NOW_MS - 4000) }] },
  };
  t.equal(ttlLeftMs(finished, NOW_MS), 6000);
  t.equal(ttlLeftMs({ ...finished, status: {} }, NOW_MS), undefined);
  const role = (name: string, labels: Record<string, string>, resource: string): Stored<ClusterRole> => ({
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'ClusterRole',
    metadata: { name, uid: name, labels },
    rules: [{ apiGroups: [''], resources: [resource], verbs: ['get'] }],
  });
  const aggregated: Stored<ClusterRole> = {
    ...role('all', { agg: 'yes' }, 'x'),
    rules: [],
    aggregationRule: { clusterRoleSelectors: [{ matchLabels: { agg: 'yes' } }] },
  };
  const all = [
    aggregated,
    role('b', { agg: 'yes' }, 'pods'),
    role('a', { agg: 'yes' }, 'nodes'),
    role('c', { agg: 'yes' }, 'pods'),
    role('d', {}, 'secrets'),
  ];
  const rules = planRules(aggregated, all) ?? [];
  t.same(
    rules.map(({ resources }) => resources),
    [['nodes'], ['pods']],
  );
  t.equal(planRules({ ...aggregated, rules }, all), undefined);
  t.equal(planRules(role('plain', {}, 'x'), all), undefined);
  t.end();
});

await t.test('a template with a creationTimestamp matches its revision, instead of rolling out forever', (t) => {
  const owner: RevisionOwner = {
    object: { apiVersion: 'apps/v1', kind: 'DaemonSet', metadata: { name: 'a', namespace: 'default', uid: 'a' } },
    resource: daemonSets,
    template: { metadata: { creationTimestamp: '2021-01-01T00:00:00Z' }, spec: { containers: [{ name: 'c' }] } },
    collisionCount: undefined,
    hashLabel: 'controller-revision-hash',
  };
  t.equal(planHistory(owner, [planHistory(owner, []).update]).write, 'none');
  t.end();
});
