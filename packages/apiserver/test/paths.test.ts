/** Paths that client-go never sends. The corpus in test/interop/differential compares more of them with kube-apiserver. */
import { text } from 'node:stream/consumers';
import t from '@naru/testkit/tap';
import { ApiFixture, startStore } from './api-fixture.ts';

const rbac = '/apis/rbac.authorization.k8s.io/v1';
const roleRef = { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'cluster-admin' };

await using store = await startStore();
await using api = await ApiFixture.start(store);
await api.request('POST', '/api/v1/namespaces', { body: { metadata: { name: 'services' } } });
await api.request('POST', '/api/v1/nodes', { body: { metadata: { name: 'n' } } });

/** The status code of each object, and whether it is being deleted. */
async function deletions(): Promise<string> {
  const paths = ['/api/v1/namespaces/services', '/api/v1/nodes/n'];
  const answers = await Promise.all(paths.map(async (path) => await api.request('GET', path)));
  return answers.map(({ status, body }) => `${status} ${'deletionTimestamp' in body.metadata}`).join();
}

await t.test('an empty namespace lists all namespaces, and deletes nothing', async (t) => {
  t.match(await api.request('GET', '/api/v1/namespaces//services'), { status: 200, body: { kind: 'ServiceList' } });
  t.match(await api.request('DELETE', '/api/v1/namespaces//services'), {
    status: 400,
    body: { message: 'Namespace parameter required.' },
  });
  for (const path of ['namespaces//nodes', 'namespaces//nodes/n', 'nodes//n', 'nodes///n', 'nodes/n//x'])
    t.equal((await api.request('DELETE', `/api/v1/${path}`)).status, 404, path);
  t.equal(await deletions(), '200 false,200 false');
});

await t.test("a namespace's RoleBinding reaches no cluster-scoped object", async (t) => {
  const binding = { metadata: { name: 'owner' }, roleRef, subjects: [{ kind: 'User', name: 'joe' }] };
  await api.request('POST', `${rbac}/namespaces/default/rolebindings`, { body: binding });
  const asJoe = async (method: string, path: string): Promise<number> =>
    (await api.request(method, `/api/v1/namespaces/default/${path}`, { token: 'joe' })).status;
  t.equal(await asJoe('GET', 'secrets'), 200);
  t.equal(await asJoe('DELETE', 'namespaces/services'), 404);
  t.equal(await asJoe('GET', 'nodes/n/status'), 404);
  t.equal(await asJoe('GET', 'nodes/n/proxy/pods'), 404);
  t.equal(await deletions(), '200 false,200 false');
});

await t.test('the target of a request may be a whole URL', async (t) => {
  const connection = api.connect();
  connection.write(
    'GET https://localhost/api/v1/nodes/n HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer admin\r\nConnection: close\r\n\r\n',
  );
  t.match(await text(connection), /^HTTP\/1\.1 200 .*"kind":"Node"/su);
});
