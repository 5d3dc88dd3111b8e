import t from '@naru/testkit/tap';
import { reconcilePolicy } from '../../src/authorization/reconcile-policy.ts';

await t.test('a default binding gets its missing subjects once, and keeps additional ones', async (t) => {
  const binding = (...names: string[]) => ({
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'ClusterRoleBinding',
    metadata: { name: 'b', labels: {}, annotations: {} },
    roleRef: { kind: 'ClusterRole', name: 'r' },
    subjects: names.map((name) => ({ kind: 'Group', name })),
  });
  const expected = binding('a', 'b');
  t.same(reconcilePolicy(expected, binding('b', 'extra')), { type: 'update', object: binding('b', 'extra', 'a') });
  t.same(reconcilePolicy(expected, binding('b', 'extra', 'a')), { type: 'none' });
});
