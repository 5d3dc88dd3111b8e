import t from '@naru/testkit/tap';
import { createAuthorizer } from '../../src/authorization/cluster-authorizer.ts';
import { plugins } from '../admission-fixture.ts';

await t.test('RBAC escalation is checked only with an authorizer, and privileged pods only on request', async (t) => {
  const optional = (options: Parameters<typeof plugins>[0]): string[] =>
    plugins(options)
      .map(({ name }) => name)
      .filter((name) => ['RBACEscalation', 'DenyPrivileged'].includes(name));
  t.same(optional({}), []);
  t.same(optional({ authorizer: createAuthorizer() }), ['RBACEscalation']);
  t.same(optional({ allowsPrivileged: false }), ['DenyPrivileged']);
});
