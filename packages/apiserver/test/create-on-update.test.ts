/** PUT and server-side apply follow one rule when the object does not exist. */
import { settle } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { ApiFixture, startVirtualStore, type Answer } from './api-fixture.ts';

const leases = '/apis/coordination.k8s.io/v1/namespaces/default/leases';
const rbac = '/apis/rbac.authorization.k8s.io/v1/namespaces/default';

await t.test('an update of a missing object creates it, for resources that allow this', async (t) => {
  await using store = await startVirtualStore();
  await using api = await ApiFixture.start(store);
  const rules = [{ apiGroups: ['coordination.k8s.io'], resources: ['leases'], verbs: ['list', 'update', 'patch'] }];
  await api.request('POST', `${rbac}/roles`, { body: { metadata: { name: 'updater' }, rules } });
  const roleRef = { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', name: 'updater' };
  const subjects = [{ kind: 'User', name: 'joe', apiGroup: 'rbac.authorization.k8s.io' }];
  await api.request('POST', `${rbac}/rolebindings`, { body: { metadata: { name: 'updater' }, roleRef, subjects } });
  await settle();
  t.equal((await api.request('GET', leases, { token: 'joe' })).status, 200);

  for (const [name, method, type, uidMessage] of [
    ['put', 'PUT', 'application/json', /UID in precondition: gone, UID in object meta: $/u],
    ['apply', 'PATCH', 'application/apply-patch+yaml', /uid mismatch/u],
  ] as const)
    await t.test(name, async (t) => {
      const write = async (metadata: object, token = 'admin'): Promise<Answer> =>
        await api.request(method, `${leases}/${name}?fieldManager=m`, {
          body: { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: { name, ...metadata } },
          type,
          token,
        });
      t.match(await write({}, 'joe'), { status: 403, body: { message: /cannot create/u } }, 'needs the create verb');
      t.match(await write({ uid: 'gone' }), { status: 409, body: { message: uidMessage } }, 'a UID is a precondition');
      const created = await write({ resourceVersion: '1' });
      t.equal(created.status, 201, 'a resourceVersion is ignored');
      const { resourceVersion } = created.body.metadata;
      t.equal((await write({ resourceVersion }, 'joe')).status, 200, 'an update does not need the create verb');
    });
});
