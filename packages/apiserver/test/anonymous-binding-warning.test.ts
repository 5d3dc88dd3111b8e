import t from '@naru/testkit/tap';
import { ApiFixture, startStore } from './api-fixture.ts';

const rbac = '/apis/rbac.authorization.k8s.io/v1';
const roleRef = {
  apiGroup: 'rbac.authorization.k8s.io',
  kind: 'ClusterRole',
  name: 'system:service-account-issuer-discovery',
};

await t.test('a binding to anonymous users gets a warning, unless they are authorized', async (t) => {
  await using store = await startStore();
  await using api = await ApiFixture.start(store);
  const bind = async (
    server: ApiFixture,
    kind: string,
    name: string,
    path = 'clusterrolebindings',
  ): Promise<string | null> => {
    const body = { metadata: { name: 'public' }, roleRef, subjects: [{ kind, name }] };
    return (await server.request('POST', `${rbac}/${path}?dryRun=All`, { body })).headers.get('warning');
  };
  t.match(await bind(api, 'Group', 'system:unauthenticated'), /system:unauthenticated .*401.*anonymous-auth=true/u);
  t.match(await bind(api, 'User', 'system:anonymous'), /system:anonymous .*401/u);
  t.match(await bind(api, 'User', 'system:anonymous', 'namespaces/default/rolebindings'), /system:anonymous .*401/u);
  t.equal(await bind(api, 'Group', 'system:authenticated'), null);
  await using open = await ApiFixture.start(store, { anonymous: true });
  t.equal(await bind(open, 'Group', 'system:unauthenticated'), null);
});
