/** What a write requires of the object's resourceVersion, namespace, pending deletion and disruption budget. */
import { formatTime } from '@naru/api';
import { settle, testEnvironment } from '@naru/testkit';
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
