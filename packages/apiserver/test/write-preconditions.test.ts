/** What a write requires of the object's resourceVersion, namespace, pending deletion and disruption budget. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { formatTime } from '@naru/api';
import { settle, testEnvironment } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { ApiFixture, startVirtualStore } from './api-fixture.ts';

await using store = await startVirtualStore();
const { clock } = store;
await using api = await ApiFixture.start(store, {}, testEnvironment({ clock }));
await api.request('POST', '/api/v1/namespaces/default/serviceaccounts', { body: { metadata: { name: 'default' } } });

await t.test('the resourceVersion of an update is a number, and 0 is the same as none', async (t) => {
  for (const [collection, unconditional] of [
    ['/api/v1/namespaces/default/configmaps', 200],
    ['/apis/coordination.k8s.io/v1/namespaces/default/leases', 422],
  ] as const) {
    const { body } = await api.request('POST', collection, { body: { metadata: { name: 'a' } } });
    for (const [resourceVersion, status] of [
      [`0${body.metadata.resourceVersion}`, 200],
      ['0', unconditional],
      ['00', unconditional],
      ['1', 409],
      ['x', 500],
    ] as const)
      t.match(
        await api.request('PUT', `${collection}/a`, { body: { metadata: { name: 'a', resourceVersion } } }),
        { status },
        resourceVersion,
      );
  }
});

await t.test('an object that outlives its namespace can be updated, but none can be created there', async (t) => {
  const namespace = '/api/v1/namespaces/gone';
  const apply = async (name: string, finalizers: readonly string[]): Promise<number> => {
    const body = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, finalizers } };
    return (
      await api.request('PATCH', `${namespace}/configmaps/${name}?fieldManager=m`, {
        body,
        type: 'application/apply-patch+yaml',
      })
    ).status;
  };
  const body = { metadata: { name: 'gone' } };
  await api.request('POST', '/api/v1/namespaces', { body });
  await apply('left', ['example.com/hold']);
  await api.request('DELETE', namespace);
  await api.request('PUT', `${namespace}/finalize`, { body });
  await settle();
  t.equal((await api.request('GET', namespace)).status, 404);
  t.equal(await apply('left', []), 200);
  t.equal(await apply('new', []), 404);
});

await t.test('a shorter grace period does not move the deletionTimestamp into the past', async (t) => {
  const pods = '/api/v1/namespaces/default/pods';
  await api.request('POST', pods, {
    body: { metadata: { name: 'a' }, spec: { nodeName: 'n', containers: [{ name: 'c', image: 'i' }] } },
  });
  await api.request('DELETE', `${pods}/a`);
  await clock.advance(10_000);
  for (const [requested, deletionGracePeriodSeconds, leftMs] of [
    [20, 20, 10_000],
    [5, 1, 0],
  ] as const) {
    const { body } = await api.request('DELETE', `${pods}/a?gracePeriodSeconds=${requested}`);
    t.match(body.metadata, { deletionGracePeriodSeconds, deletionTimestamp: formatTime(clock.now() + leftMs) });
  }
});

await t.test('watchers see the deletionTimestamp of a pod before its immediate deletion', async (t) => {
  const pods = '/api/v1/namespaces/default/pods';
  const force = { gracePeriodSeconds: 0 };
  const remove = async (body: object) => await api.request('DELETE', `${pods}/now`, { body });
  const evict = async () =>
    await api.request('POST', `${pods}/now/eviction`, {
      body: { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name: 'now' }, deleteOptions: force },
    });
  const cases: [string, object, (resourceVersion: unknown) => Promise<unknown>, string[]][] = [
    ['--force', {}, async () => await remove(force), []],
    [
      'a precondition',
      {},
      async (resourceVersion) => await remove({ ...force, preconditions: { resourceVersion } }),
      [],
    ],
    ['no grace period in the spec', { terminationGracePeriodSeconds: 0 }, async () => await remove({}), []],
    ['an unscheduled pod', { nodeName: '' }, async () => await remove({}), []],
    ['a terminating pod', {}, async () => [await remove({}), await remove(force)], ['MODIFIED 30']],
    ['an eviction', {}, evict, ['MODIFIED undefined']],
    ['a collection', {}, async () => await api.request('DELETE', `${pods}?labelSelector=now`, { body: force }), []],
  ];
  for (const [name, spec, act, before] of cases) {
    const metadata = { name: 'now', labels: { now: '' } };
    const { body } = await api.request('POST', pods, {
      body: { metadata, spec: { nodeName: 'n', containers: [{ name: 'c', image: 'i' }], ...spec } },
    });
    const { resourceVersion } = body.metadata;
    await settle();
    await act(resourceVersion);
    const seen: string[] = [];
    for await (const { type, object } of api.watch(`${pods}?watch=true&resourceVersion=${resourceVersion}`)) {
      seen.push(`${type} ${String(object.metadata['deletionGracePeriodSeconds'])}`);
      if (type === 'DELETED') break;
    }
    t.same(seen, [...before, 'MODIFIED 0', 'DELETED 0'], name);
  }
});

await t.test('a repeated deletion shortens the grace period of a pod that has finished meanwhile', async (t) => {
  const pods = '/api/v1/namespaces/default/pods';
  await api.request('POST', pods, {
    body: { metadata: { name: 'done' }, spec: { nodeName: 'n', containers: [{ name: 'c', image: 'i' }] } },
  });
  await api.request('DELETE', `${pods}/done`);
  const failed = { type: 'application/merge-patch+json', body: { status: { phase: 'Failed' } } };
  await api.request('PATCH', `${pods}/done/status`, failed);
  await api.request('DELETE', `${pods}/done?gracePeriodSeconds=10`);
  t.match((await api.request('GET', `${pods}/done`)).body.metadata, { deletionGracePeriodSeconds: 10 });
});

await t.test('an Event gets no finalizer of the garbage collector, which does not watch Events', async (t) => {
  const events = '/api/v1/namespaces/default/events';
  for (const policy of ['Foreground', 'Orphan']) {
    const body = { metadata: { name: 'e' }, involvedObject: { namespace: 'default' } };
    t.equal((await api.request('POST', events, { body })).status, 201);
    await api.request('DELETE', `${events}/e?propagationPolicy=${policy}`);
    t.equal((await api.request('GET', `${events}/e`)).status, 404, policy);
  }
});

await t.test('an eviction that a disruption budget refuses names the cause', async (t) => {
  const pods = '/api/v1/namespaces/default/pods';
  const budgets = '/apis/policy/v1/namespaces/default/poddisruptionbudgets';
  const metadata = { name: 'guarded' };
  const type = 'application/merge-patch+json';
  await api.request('POST', pods, { body: { metadata, spec: { containers: [{ name: 'c', image: 'i' }] } } });
  await api.request('PATCH', `${pods}/guarded/status`, {
    type,
    body: { status: { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] } },
  });
  await api.request('POST', budgets, { body: { metadata, spec: { selector: {} } } });
  for (const [reason, currentHealthy, message] of [
    ['SyncFailed', 1, /currently because it failed sync: why$/u],
    ['Other', 1, /needs 1 healthy pods and has 1 currently$/u],
    ['Other', 2, /currently \(Other\): why$/u],
  ] as const) {
    const conditions = [
      { type: 'DisruptionAllowed', status: 'False', reason, message: 'why', lastTransitionTime: formatTime(0) },
    ];
    const status = { observedGeneration: 1, desiredHealthy: 1, currentHealthy, conditions };
    await api.request('PATCH', `${budgets}/guarded/status`, { type, body: { status } });
    await settle();
    const { body } = await api.request('POST', `${pods}/guarded/eviction`, {
      body: { apiVersion: 'policy/v1', kind: 'Eviction', metadata },
    });
    t.match(body, { code: 429, details: { causes: [{ message }] } });
  }
});

await t.test('an eviction that needs no budget is refused if the pod becomes ready meanwhile', slow, async (t) => {
  const pods = '/api/v1/namespaces/default/pods';
  const type = 'application/merge-patch+json';
  const budget = '/apis/policy/v1/namespaces/default/poddisruptionbudgets/guarded';
  await api.request('PATCH', budget, { type, body: { spec: { unhealthyPodEvictionPolicy: 'AlwaysAllow' } } });
  const ready = { status: { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] } };
  for (const phase of ['Pending', 'Running']) {
    const outcomes = new Set<string>();
    // The status update starts at each step of the eviction.
    for (let turns = 0; turns < 12; turns++) {
      const metadata = { name: `${phase.toLowerCase()}-${turns}` };
      const pod = `${pods}/${metadata.name}`;
      const spec = { nodeName: 'n', containers: [{ name: 'c', image: 'i' }] };
      await api.request('POST', pods, { body: { metadata, spec } });
      await api.request('PATCH', `${pod}/status`, { type, body: { status: { phase } } });
      await settle();
      const eviction = api.request('POST', `${pod}/eviction`, {
        body: { apiVersion: 'policy/v1', kind: 'Eviction', metadata },
      });
      for (let i = 0; i < turns; i++) await nextTurn();
      const { body } = await api.request('PATCH', `${pod}/status`, { type, body: ready });
      const order = body.metadata['deletionTimestamp'] === undefined ? 'ready first' : 'evicted first';
      outcomes.add(`${order}: ${(await eviction).status}`);
    }
    t.same([...outcomes].sort(), ['evicted first: 201', 'ready first: 429'], phase);
  }
});

await t.test('an eviction with invalid delete options fails with the messages of upstream', async (t) => {
  for (const [deleteOptions, message] of [
    [{ preconditions: { uid: 'other' } }, /^Operation cannot be fulfilled on Pod "a": the UID in the precondition/u],
    [
      { ignoreStoreReadErrorWithClusterBreakingPotential: true },
      /^Eviction\.policy "a" is invalid: deleteOptions\.ignore\w+: Invalid value: true: can not be set for pod eviction/u,
    ],
  ] as const) {
    const body = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name: 'a' }, deleteOptions };
    t.match((await api.request('POST', '/api/v1/namespaces/default/pods/a/eviction', { body })).body, { message });
  }
});
