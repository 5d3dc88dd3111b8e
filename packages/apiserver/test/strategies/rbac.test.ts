import t from '@naru/testkit/tap';
import { checkDefaults, checkErrors, checkUpdates, type Json } from './strategy-fixture.ts';

await t.test('a binding defaults the API groups of its role and subjects', (t) => {
  checkDefaults(t, [
    [
      'ClusterRoleBinding',
      {
        roleRef: { kind: 'ClusterRole', name: 'r' },
        subjects: [
          { kind: 'User', name: 'u' },
          { kind: 'ServiceAccount', name: 's', namespace: 'n' },
        ],
      },
      (object) => [object['roleRef'], object['subjects']],
      [
        { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'r' },
        [
          { apiGroup: 'rbac.authorization.k8s.io', kind: 'User', name: 'u' },
          { kind: 'ServiceAccount', name: 's', namespace: 'n' },
        ],
      ],
    ],
  ]);
  t.end();
});

await t.test('a rule needs a verb', (t) => {
  checkErrors(t, [
    [
      'ClusterRole',
      { rules: [{ apiGroups: [''], resources: ['pods'], verbs: [] }] },
      ['rules[0].verbs: Required value: verbs must contain at least one value'],
    ],
  ]);
  t.end();
});

await t.test('the roleRef of a binding is immutable', (t) => {
  checkUpdates(t, [
    [
      'ClusterRoleBinding',
      { roleRef: { kind: 'ClusterRole', name: 'a' } },
      (object) => ((object['roleRef'] as Json)['name'] = 'b'),
      [
        'roleRef: Invalid value: {"kind":"ClusterRole","name":"b","apiGroup":"rbac.authorization.k8s.io"}: cannot change roleRef',
      ],
    ],
  ]);
  t.end();
});
