import t from '@naru/testkit/tap';
import {
  findCondition,
  formatTime,
  newControllerRef,
  pods,
  replicaSets,
  selectorFromSet,
  type OwnerReference,
  type Pod,
  type ReplicaSet,
  type Stored,
} from '@naru/api';
import { listAll } from '@naru/client';
import { settle, VirtualClock } from '@naru/testkit';
import { Expectations } from '../src/expectations.ts';
import { planClaims } from '../src/ownership/plan.ts';
import {
  batchDelayMs,
  BURST_REPLICAS,
  planReplicas,
  planStatus,
  rankForDeletion,
  type ReplicaOwnerView,
} from '../src/replicaset/plan.ts';
import { ReplicaSetController } from '../src/replicaset/replica-set-controller.ts';
import { replicaSetKind } from '../src/replicaset/replica-kind.ts';
import { slowStartBatch } from '../src/slow-start.ts';
import { Running } from './running.ts';

const NOW_MS = Date.UTC(2026, 0, 2);
const noRelated: ReadonlyMap<string, number> = new Map();
const related = (): ReadonlyMap<string, number> => noRelated;

interface PodFacts {
  readonly node?: string;
  readonly phase?: string;
  readonly ready?: boolean;
  readonly readySince?: string;
  readonly restarts?: number;
  readonly sidecarRestarts?: number;
  readonly created?: string;
  readonly cost?: string;
}

function pod(name: string, facts: PodFacts = {}): Stored<Pod> {
  const { node = 'n1', phase = 'Running', ready = true, readySince = '2026-01-01T00:00:00Z', restarts = 0 } = facts;
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      name,
      uid: name,
      namespace: 'default',
      labels: { app: 'web' },
      creationTimestamp: facts.created ?? '2026-01-01T00:00:00Z',
      ...(facts.cost === undefined
        ? {}
        : { annotations: { 'controller.kubernetes.io/pod-deletion-cost': facts.cost } }),
    },
    spec: { containers: [], initContainers: [{ name: 's', restartPolicy: 'Always' }], nodeName: node },
    status: {
      phase,
      conditions: [{ type: 'Ready', status: ready ? 'True' : 'False', lastTransitionTime: readySince }],
      containerStatuses: [{ name: 'c', image: '', imageID: '', ready, restartCount: restarts }],
      initContainerStatuses: [{ name: 's', image: '', imageID: '', ready, restartCount: facts.sidecarRestarts ?? 0 }],
    },
  };
}

function view(replicas: number, rest: Partial<ReplicaOwnerView> = {}): ReplicaOwnerView {
  return {
    replicas,
    minReadySeconds: 0,
    selector: selectorFromSet({ app: 'web' }),
    template: { metadata: { labels: { app: 'web' } } },
    generation: 1,
    status: {},
    ...rest,
  };
}

await t.test('planReplicas creates or deletes pods to reach the replica count', (t) => {
  const three = [pod('a'), pod('b'), pod('c')];
  t.same(planReplicas(view(3), three, related, NOW_MS), { type: 'none' });
  t.same(planReplicas(view(5), three, related, NOW_MS), { type: 'create', count: 2 });
  t.same(planReplicas(view(5000), three, related, NOW_MS), { type: 'create', count: BURST_REPLICAS });
  t.match(planReplicas(view(0), three, related, NOW_MS), { type: 'delete', pods: three });
  t.end();
});

await t.test('pods to be deleted are ranked as upstream ranks them', (t) => {
  const cases: readonly (readonly [
    why: string,
    first: Stored<Pod>,
    second: Stored<Pod>,
    related?: ReadonlyMap<string, number>,
  ])[] = [
    [
      'not scheduled',
      pod('x', { node: '', phase: 'Pending', ready: false }),
      pod('y', { phase: 'Pending', ready: false }),
    ],
    ['pending', pod('x', { phase: 'Pending', ready: false }), pod('y', { ready: false })],
    ['not ready', pod('x', { ready: false, restarts: 0 }), pod('y', { restarts: 9 })],
    ['cheap', pod('x', { cost: '-5' }), pod('y')],
    ['cheaper', pod('x'), pod('y', { cost: '10', readySince: '2026-01-01T23:59:59Z' })],
    ['a negative cost may have leading zeros', pod('x', { cost: '-05' }), pod('y', { cost: '-1' })],
    ['a cost with a plus sign is invalid', pod('x', { cost: '+5' }), pod('y', { cost: '1' })],
    [
      'on a node with many of its kind',
      pod('x', { node: 'full' }),
      pod('y', { node: 'empty', readySince: '2026-01-01T23:59:59Z' }),
      new Map([
        ['full', 3],
        ['empty', 1],
      ]),
    ],
    ['ready for a short time', pod('x', { readySince: '2026-01-01T23:59:00Z' }), pod('y')],
    ['often restarted', pod('x', { restarts: 2 }), pod('y', { restarts: 1 })],
    ['sidecar often restarted', pod('x', { sidecarRestarts: 2 }), pod('y', { sidecarRestarts: 1 })],
    ['restarts before those of sidecars', pod('x', { restarts: 1 }), pod('y', { sidecarRestarts: 9 })],
    ['ready without a time', pod('x', { readySince: '' }), pod('y')],
    ['young', pod('x', { created: '2026-01-01T23:59:00Z' }), pod('y')],
    [
      'about equally old: by uid',
      pod('a', { created: '2026-01-01T00:00:00Z' }),
      pod('b', { created: '2026-01-01T00:00:01Z' }),
    ],
  ];
  for (const [why, first, second, related = noRelated] of cases) {
    t.same(rankForDeletion([first, second], related, NOW_MS), [first, second], why);
    t.same(rankForDeletion([second, first], related, NOW_MS), [first, second], `${why}, the other way round`);
  }
  t.end();
});

await t.test('planStatus counts the replicas and sets ReplicaFailure', (t) => {
  const now = { ms: NOW_MS, time: '2026-01-02T00:00:00Z' };
  const ready = pod('a');
  const fresh = pod('b', { readySince: '2026-01-01T23:59:55Z' });
  const starting = { ...pod('c', { ready: false }), metadata: { ...pod('c').metadata, labels: {} } };
  const counted = { active: [ready, fresh, starting], terminating: 1 };
  const status = planStatus(view(3, { minReadySeconds: 10 }), counted, undefined, now);
  t.same(status, {
    replicas: 3,
    fullyLabeledReplicas: 2,
    readyReplicas: 2,
    availableReplicas: 1,
    observedGeneration: 1,
    terminatingReplicas: 1,
  });
  const same = view(3, { minReadySeconds: 10, status });
  t.equal(planStatus(same, counted, undefined, now), status, 'nothing to write');
  const failed = planStatus(same, counted, { reason: 'FailedCreate', message: 'no', error: undefined }, now);
  t.match(findCondition(failed.conditions, 'ReplicaFailure'), {
    status: 'True',
    reason: 'FailedCreate',
    message: 'no',
  });
  const again = planStatus(view(3, { minReadySeconds: 10, status: failed }), counted, undefined, now);
  t.same(again, status, 'the condition is removed when the failure ends');
  const repeated = { ...failed, conditions: [1, 2].map(() => ({ type: 'ReplicaFailure', status: 'True' })) };
  t.same(
    planStatus(view(3, { minReadySeconds: 10, status: repeated }), counted, undefined, now),
    status,
    'one write removes all its repetitions',
  );
  t.same(
    planStatus(view(0), { active: [], terminating: undefined }, undefined, now),
    { replicas: 0, observedGeneration: 1 },
    'zeros are left out',
  );
  t.end();
});

await t.test('pods are kept, adopted or released according to the selector and their owner', (t) => {
  const owner: ReplicaSet = {
    apiVersion: 'apps/v1',
    kind: 'ReplicaSet',
    metadata: { name: 'rs', namespace: 'default', uid: 'o' },
  };
  const reference = newControllerRef(owner, replicaSets);
  const by = (name: string, uid: string | undefined, labels = { app: 'web' }): Stored<Pod> => {
    const { metadata, ...rest } = pod(name);
    const ownerReferences = uid === undefined ? [] : [{ ...reference, uid }];
    return { ...rest, metadata: { ...metadata, labels, ownerReferences } };
  };
  const [mine, orphan, others, strange] = [
    by('mine', 'o'),
    by('orphan', undefined),
    by('others', 'p'),
    by('strange', 'o', { app: 'x' }),
  ];
  const going = { ...orphan, metadata: { ...orphan.metadata, deletionTimestamp: '2026-01-01T00:00:00Z' } };
  const elsewhere = { ...orphan, metadata: { ...orphan.metadata, namespace: 'other' } };
  const selector = selectorFromSet({ app: 'web' });
  t.same(planClaims(owner, selector, [mine, orphan, others, strange, going, elsewhere]), {
    owned: [mine],
    adopt: [orphan],
    release: [strange],
  });
  const deleted = { ...owner, metadata: { ...owner.metadata, deletionTimestamp: '2026-01-01T00:00:00Z' } };
  t.same(planClaims(deleted, selector, [mine, orphan, strange]), { owned: [mine], adopt: [], release: [] });
  t.end();
});

await t.test('expectations are satisfied by observations, or expire', async (t) => {
  const clock = new VirtualClock();
  const expired: string[] = [];
  using expectations = new Expectations(clock, (key) => expired.push(key));
  const owner = { apiVersion: 'apps/v1', kind: 'ReplicaSet', metadata: { name: 'a', uid: '1' } };
  t.ok(expectations.satisfied(owner));
  expectations.expect(owner, 2, []);
  expectations.creationObserved('a');
  t.notOk(expectations.satisfied(owner));
  expectations.creationObserved('a');
  t.ok(expectations.satisfied(owner));
  expectations.expect(owner, 0, ['x', 'y']);
  expectations.deletionObserved('a', 'x');
  expectations.deletionObserved('a', 'x');
  t.notOk(expectations.satisfied(owner), 'a deletion that is observed twice counts once');
  t.ok(expectations.satisfied({ ...owner, metadata: { name: 'a', uid: '2' } }), 'a successor does not wait');
  await clock.advance(300_001);
  t.same(expired, ['a']);
  t.ok(expectations.satisfied(owner));
});

await t.test('slow start stops soon after a failure', async (t) => {
  let calls = 0;
  const counting = async (): Promise<void> => {
    calls++;
    await Promise.resolve();
  };
  t.same(await slowStartBatch(10, counting), { succeeded: 10, skipped: 0, error: undefined });
  t.equal(calls, 10);
  calls = 0;
  const error = new Error('quota');
  const failing = async (): Promise<void> => {
    if (++calls > 2) await Promise.reject(error);
  };
  t.same(await slowStartBatch(10, failing), { succeeded: 2, skipped: 7, error });
  t.equal(calls, 3);
});

const replicaSet: ReplicaSet = {
  apiVersion: 'apps/v1',
  kind: 'ReplicaSet',
  metadata: { name: 'web', namespace: 'default', generation: 1 },
  spec: {
    replicas: 3,
    selector: { matchLabels: { app: 'web' } },
    template: { metadata: { labels: { app: 'web' } }, spec: { containers: [{ name: 'c', image: 'x' }] } },
  },
};

await t.test('the ReplicaSet controller', async (t) => {
  await using running = await Running.start((context) => [new ReplicaSetController(context, replicaSetKind, 2)]);
  const { server, client, clock } = running;
  const list = async (): Promise<Stored<Pod>[]> => (await listAll(client, pods, { namespace: 'default' })).items;
  const names = async (): Promise<string[]> => (await list()).map(({ metadata }) => metadata.name ?? '').sort();

  await t.test('creates missing pods, with an owner reference', async (t) => {
    await client.create(replicaSets, replicaSet);
    await settle();
    t.equal((await list()).length, 3);
    const [first] = await list();
    t.match(first?.metadata, {
      labels: { app: 'web' },
      ownerReferences: [{ kind: 'ReplicaSet', name: 'web', controller: true }],
    });
    await settle();
    t.equal((await client.get(replicaSets, 'web', { namespace: 'default' })).status?.replicas, 3);
  });

  await t.test('replaces a pod that is deleted', async (t) => {
    const [gone = ''] = await names();
    await client.delete(pods, gone, { namespace: 'default' });
    await settle();
    t.equal((await list()).length, 3);
    t.notOk((await names()).includes(gone));
  });

  await t.test('does not create twice while its caches are behind', async (t) => {
    await clock.settle();
    server.holdWatches();
    const [one = '', two = ''] = await names();
    await client.delete(pods, one, { namespace: 'default' });
    server.releaseWatches();
    await settle();
    t.equal((await list()).length, 3);
    server.holdWatches();
    await client.delete(pods, two, { namespace: 'default' });
    // Only a change of the ReplicaSet itself comes through: its pods in the cache are the old ones.
    await client.patch(replicaSets, 'web', 'merge', { spec: { replicas: 5 } }, { namespace: 'default' });
    await clock.settle();
    server.releaseWatches();
    await settle();
    t.equal((await client.get(replicaSets, 'web', { namespace: 'default' })).status?.replicas, 5);
    t.equal((await list()).length, 5);
  });

  await t.test('deletes surplus pods', async (t) => {
    await client.patch(replicaSets, 'web', 'merge', { spec: { replicas: 1 } }, { namespace: 'default' });
    await settle();
    t.equal((await client.get(replicaSets, 'web', { namespace: 'default' })).status?.replicas, 1);
    t.equal((await list()).length, 1);
    const deletions = server.requests.filter(({ method }) => method === 'DELETE').at(-1)?.body;
    t.match(deletions, { preconditions: { uid: /./u } });
  });

  await t.test('adopts an orphan that it selects, instead of creating a pod', async (t) => {
    const { metadata, ...rest } = pod('orphan');
    server.requests.length = 0;
    await client.create(pods, {
      ...rest,
      metadata: { name: 'orphan', namespace: 'default', labels: metadata.labels ?? {} },
    });
    await settle();
    t.equal((await list()).length, 1);
    t.ok(
      server.requests.some(({ method, path }) => method === 'PATCH' && path.endsWith('/pods/orphan')),
      'adopted',
    );
  });

  await t.test('reports ReplicaFailure if a pod cannot be created, and retries', async (t) => {
    server.reactor = ({ method, path }, response) => {
      if (method !== 'POST' || !path.endsWith('/pods')) return false;
      response.writeHead(403, { 'content-type': 'application/json' });
      response.end(JSON.stringify({ kind: 'Status', reason: 'Forbidden', code: 403, message: 'exceeded quota' }));
      return true;
    };
    await client.patch(replicaSets, 'web', 'merge', { spec: { replicas: 20 } }, { namespace: 'default' });
    server.requests.length = 0;
    await settle();
    const { status } = await client.get(replicaSets, 'web', { namespace: 'default' });
    t.equal(findCondition(status?.conditions, 'ReplicaFailure')?.message, 'exceeded quota');
    server.reactor = undefined;
    await clock.advance(1000);
    t.equal((await client.get(replicaSets, 'web', { namespace: 'default' })).status?.replicas, 20);
    t.equal((await list()).length, 20);
  });
});

await t.test(
  "a refused pod is retried without backoff when a pod of the Deployment's other ReplicaSet is gone",
  async (t) => {
    await using running = await Running.start((context) => [new ReplicaSetController(context, replicaSetKind, 1)]);
    const { server, client, clock } = running;
    const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'Deployment', name: 'web', uid: 'd', controller: true }];
    const create = async (name: string, replicas: number): Promise<void> => {
      const metadata = { ...replicaSet.metadata, name, ownerReferences };
      await client.create(replicaSets, { ...replicaSet, metadata });
      await client.patch(replicaSets, name, 'merge', { spec: { replicas } }, { namespace: 'default' });
      await settle();
    };
    await create('old', 1);
    server.reactor = ({ method, path }, response) => {
      if (method !== 'POST' || !path.endsWith('/pods')) return false;
      response.writeHead(403, { 'content-type': 'application/json' });
      response.end(JSON.stringify({ kind: 'Status', reason: 'Forbidden', code: 403, message: 'the cluster is full' }));
      return true;
    };
    await create('new', 1);
    await clock.advance(30_000);
    server.reactor = undefined;
    await client.patch(replicaSets, 'old', 'merge', { spec: { replicas: 0 } }, { namespace: 'default' });
    await settle();
    t.strictSame(
      (await running.pods()).map(({ metadata }) => metadata.generateName),
      ['new-'],
    );
  },
);

await t.test('syncs are delayed only while many pods are not ready, and for at most 500 ms', async (t) => {
  const delay = (status: ReplicaOwnerView['status']): number =>
    batchDelayMs(view(1000, { status: { observedGeneration: 1, replicas: 1000, ...status } }));
  t.same(
    [0, 800, 950, 951].map((readyReplicas) => delay({ readyReplicas })),
    [500, 200, 50, 0],
  );
  t.equal(delay({ replicas: 500 }), 0, 'pods are missing');
  t.equal(delay({ observedGeneration: 0 }), 0, 'the spec has changed');
});

await t.test('pods that become ready in a burst share a status update', async (t) => {
  await using running = await Running.start((context) => [new ReplicaSetController(context, replicaSetKind, 1)]);
  const { server, client, context } = running;
  const cached = () => context.informers.informer(replicaSets).get('default', 'web')?.status;
  await client.create(replicaSets, replicaSet);
  await client.patch(replicaSets, 'web', 'merge', { spec: { replicas: 70 } }, { namespace: 'default' });
  await running.clock.advance(1000);
  t.equal(cached()?.replicas, 70);
  server.requests.length = 0;
  for (const each of (await running.pods()).slice(0, 20)) await running.report(each, pod('ready').status ?? {});
  t.ok(server.requests.filter(({ method }) => method === 'PUT').length <= 2, 'only a running and a queued sync write');
  await running.clock.advance(500);
  t.equal(cached()?.readyReplicas, 20);
  for (const each of (await running.pods()).slice(20, 22)) await running.report(each, pod('ready').status ?? {});
  await settle();
  t.equal(cached()?.readyReplicas, 22, 'the batch ends as soon as few pods are unready');
});

type View = Parameters<typeof planStatus>[0];

const time = '2026-01-01T00:00:00Z';
const viewOf = (fields: Partial<View>): View =>
  ({ template: {}, generation: 1, minReadySeconds: 0, status: {}, ...fields }) as View;

await t.test('a pod becomes available exactly minReadySeconds after it became ready', async (t) => {
  const availableAfter = (ms: number): number | undefined =>
    planStatus(
      viewOf({ minReadySeconds: 10 }),
      { active: [pod('p', { readySince: time })], terminating: undefined },
      undefined,
      {
        ms: Date.parse(time) + ms,
        time,
      },
    ).availableReplicas;
  t.equal(availableAfter(9999), undefined);
  t.equal(availableAfter(10_000), 1);
});

await t.test('the ReplicaFailure condition keeps its first reason until success removes it', async (t) => {
  const other = { type: 'Other', status: 'True' };
  const failed = { type: 'ReplicaFailure', status: 'True', reason: 'FailedCreate', message: 'first' };
  const conditionsAfter = (reason?: 'FailedCreate' | 'FailedDelete'): unknown =>
    planStatus(
      viewOf({ status: { conditions: [failed, other] } }),
      { active: [], terminating: undefined },
      reason && { reason, message: 'second', error: undefined },
      { ms: 0, time },
    ).conditions;
  t.same(conditionsAfter('FailedCreate'), [failed, other]);
  t.same(conditionsAfter('FailedDelete'), [failed, other]);
  t.same(conditionsAfter(), [other]);
});

const inDefault = { namespace: 'default' };

/** Starts the controller with the ReplicaSet `web`, which adopts these pods. */
async function startWith(adopted: readonly Stored<Pod>[], ownerReferences: OwnerReference[] = []): Promise<Running> {
  const running = await Running.start((context) => [new ReplicaSetController(context, replicaSetKind, 1)]);
  for (const each of adopted) await running.client.create(pods, each);
  await settle();
  await running.client.create(replicaSets, { ...replicaSet, metadata: { ...replicaSet.metadata, ownerReferences } });
  await settle();
  return running;
}

async function changeSpec({ client }: Running, spec: object): Promise<void> {
  await client.patch(replicaSets, 'web', 'merge', { spec }, inDefault);
  await settle();
}

function refusePods({ server }: Running, refused: string): void {
  server.reactor = ({ method, path }, response) => {
    if (method !== refused || !path.includes('/pods')) return false;
    response.writeHead(403, { 'content-type': 'application/json' });
    response.end(JSON.stringify({ kind: 'Status', reason: 'Forbidden', code: 403, message: 'denied' }));
    return true;
  };
}

await t.test('only a ReplicaSet with a controller deletes from the fullest node first', async (t) => {
  const deployment = { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web', uid: 'd', controller: true };
  for (const [owners, left] of [
    [[], ['a', 'b']],
    [[deployment], ['b', 'c']],
  ] as const) {
    const three = [pod('a', { restarts: 1 }), pod('b'), pod('c', { node: 'n2', restarts: 2 })];
    await using running = await startWith(three, [...owners]);
    await changeSpec(running, { replicas: 2 });
    t.same(
      (await running.pods()).map(({ metadata }) => metadata.name),
      left,
    );
  }
});

await t.test('terminatingReplicas counts only the pods that the selector matches', async (t) => {
  await using running = await startWith([pod('a'), pod('b'), pod('c')]);
  const { client, server } = running;
  server.podsEndGracefully = true;
  for (const name of ['a', 'b']) await client.delete(pods, name, inDefault);
  await client.patch(pods, 'a', 'merge', { metadata: { labels: { app: 'other' } } }, inDefault);
  await settle();
  t.equal((await client.get(replicaSets, 'web', inDefault)).status?.terminatingReplicas, 1);
});

await t.test('a refused deletion is reported, and its retries do not delay availableReplicas', async (t) => {
  await using running = await startWith([
    pod('a', { ready: false }),
    pod('b', { ready: false }),
    pod('c', { ready: false }),
  ]);
  const { client, clock } = running;
  refusePods(running, 'DELETE');
  await changeSpec(running, { replicas: 2, minReadySeconds: 5 });
  await clock.advance(60_000);
  await running.report(pod('a'), pod('a', { readySince: formatTime(clock.now()) }).status ?? {});
  await clock.advance(6000);
  t.match((await client.get(replicaSets, 'web', inDefault)).status, {
    availableReplicas: 1,
    conditions: [{ reason: 'FailedDelete', message: 'unable to delete pods: denied' }],
  });
});

await t.test("a node's related pods are those that the selectors match, whatever controls them", async (t) => {
  const deployment = { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web', uid: 'd', controller: true };
  const other = pod('other');
  other.metadata.ownerReferences = [{ ...deployment, kind: 'StatefulSet', uid: 's' }];
  const own = [pod('a'), pod('b', { node: 'n2', restarts: 1 }), pod('c', { node: 'n3' })];
  await using running = await startWith([...own, other], [deployment]);
  await changeSpec(running, { replicas: 2 });
  t.same(
    (await running.pods()).map(({ metadata }) => metadata.name),
    ['b', 'c', 'other'],
  );
});

await t.test('a template without labels gets no pods', async (t) => {
  await using running = await Running.start((context) => [new ReplicaSetController(context, replicaSetKind, 1)]);
  const selector = { matchExpressions: [{ key: 'app', operator: 'DoesNotExist' }] };
  await running.client.create(replicaSets, { ...replicaSet, spec: { replicas: 3, selector, template: {} } });
  await settle();
  t.same(await running.pods(), []);
  t.match((await running.client.get(replicaSets, 'web', inDefault)).status?.conditions, [
    { type: 'ReplicaFailure', reason: 'FailedCreate', message: 'unable to create pods, no labels' },
  ]);
  await changeSpec(running, { template: { metadata: { labels: { tier: 'web' } } } });
  t.equal((await running.pods()).length, 3);
});
