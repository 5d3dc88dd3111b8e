// A store at its quota, below an API server.
import { eventually, freePort, StoreCluster } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { ApiFixture } from '../../packages/apiserver/test/api-fixture.ts';

const NS = '/api/v1/namespaces/default';

await t.test('objects can be deleted from a full store after a restart, and writes then succeed again', async (t) => {
  await using members = await StoreCluster.start({ size: 1, flags: ['--quota-backend-bytes=5000000'] });
  const member = await members.leader();
  const store = { clientUrl: member.clientUrl, [Symbol.asyncDispose]: async () => {} };
  let api = await ApiFixture.start(store);
  try {
    const create = async (resource: string, name: string, fields: object = {}): Promise<number> =>
      (await api.request('POST', `${NS}/${resource}`, { body: { metadata: { name }, ...fields } })).status;
    const remove = async (path: string): Promise<number> => (await api.request('DELETE', `${NS}/${path}`)).status;
    const containers = [{ name: 'main', image: 'naru.dev/hello' }];
    const finalized = (name: string): object => ({ metadata: { name, finalizers: ['example.org/hold'] } });
    t.same(
      [
        await create('pods', 'pending', { spec: { containers } }),
        await create('pods', 'bound', { spec: { containers, nodeName: 'node-1' } }),
        await create('services', 'web', { spec: { type: 'NodePort', ports: [{ port: 80 }] } }),
        await create('configmaps', 'held', finalized('held')),
        await create('configmaps', 'terminating', finalized('terminating')),
        await remove('configmaps/terminating'),
      ],
      [201, 201, 201, 201, 201, 200],
    );
    const data = { a: 'x'.repeat(200_000) };
    let filled = 0;
    while (filled < 30 && (await create('configmaps', `fill-${filled}`, { data })) === 201) filled++;
    const full = { status: 500, body: { message: /database space exceeded/u } };
    t.match(await api.request('POST', `${NS}/configmaps`, { body: { metadata: { name: 'small' } } }), full);

    await api[Symbol.asyncDispose]();
    await members.stopMember(member, 'SIGKILL');
    await members.startAll();
    api = await ApiFixture.start(store);
    t.equal((await api.request('GET', '/readyz')).status, 200);

    for (const path of ['pods/pending', 'services/web']) t.equal(await remove(path), 200, path);
    for (const path of ['pods/bound', 'configmaps/held'])
      t.match(
        await api.request('DELETE', `${NS}/${path}`),
        full,
        `deleting ${path} fails, because it must first write a deletionTimestamp`,
      );
    t.equal(await remove('pods/bound?gracePeriodSeconds=0'), 200);
    const patch = { type: 'application/merge-patch+json', body: { metadata: { finalizers: null } } };
    t.equal((await api.request('PATCH', `${NS}/configmaps/terminating`, patch)).status, 200);
    for (let i = 0; i < 5; i++) t.equal(await remove(`configmaps/fill-${i}`), 200);

    await eventually(async () => (await create('configmaps', 'small')) === 201);
    t.equal(await remove('configmaps/held'), 200);
    t.equal((await api.request('GET', `${NS}/configmaps`)).body.items?.length, filled - 5 + 2);
  } finally {
    await api[Symbol.asyncDispose]();
  }
});

await t.test('an API server that cannot write its bootstrap objects still serves deletes', async (t) => {
  const port = await freePort();
  await using members = await StoreCluster.start({ size: 1, flags: ['--quota-backend-bytes=5000000'] });
  const store = { clientUrl: members.urls.join(), [Symbol.asyncDispose]: async () => {} };
  const role = '/apis/rbac.authorization.k8s.io/v1/clusterroles/view';
  {
    await using first = await ApiFixture.start(store);
    for (let i = 0; i < 30; i++) {
      const body = { metadata: { name: `fill-${i}` }, data: { a: 'x'.repeat(200_000) } };
      await first.request('POST', `${NS}/configmaps`, { body });
    }
    t.equal((await first.request('DELETE', role)).status, 200);
  }
  const starting = ApiFixture.start(store, { port });
  const emptied = async (): Promise<boolean> => {
    const options = { method: 'DELETE', headers: { authorization: 'Bearer admin' } };
    const answer = await fetch(`http://127.0.0.1:${port}${NS}/configmaps`, options);
    await answer.arrayBuffer();
    return answer.ok;
  };
  await eventually(emptied);
  await using api = await starting;
  t.equal((await api.request('GET', role)).status, 200);
});
