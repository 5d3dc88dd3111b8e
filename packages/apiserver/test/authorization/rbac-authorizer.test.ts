import { clusterRoleBindings, clusterRoles, roleBindings, roles } from '@naru/api';
import t from '@naru/testkit/tap';
import { RbacAuthorizer } from '../../src/authorization/rbac-authorizer.ts';
import { asStored } from '../object-fixture.ts';
import { attributes } from './attributes.ts';

await t.test('changing or deleting a role revokes its permissions, although its binding remains', async (t) => {
  for (const [roleResource, bindingResource, namespace] of [
    [roles, roleBindings, 'ns'],
    [clusterRoles, clusterRoleBindings, undefined],
  ] as const) {
    const authorizer = new RbacAuthorizer();
    const { kind } = roleResource;
    const common = {
      apiVersion: 'rbac.authorization.k8s.io/v1',
      metadata: namespace === undefined ? { name: 'r' } : { name: 'r', namespace },
    };
    const binding = {
      ...common,
      kind: bindingResource.kind,
      roleRef: { kind, name: 'r' },
      subjects: [{ kind: 'User', name: 'alice' }],
    };
    authorizer.observe({ type: 'ADDED', resource: bindingResource, object: asStored(binding) });
    const decisionAfter = (type: 'ADDED' | 'MODIFIED' | 'DELETED', verb: string): string => {
      const role = { ...common, kind, rules: [{ apiGroups: [''], resources: ['pods'], verbs: [verb] }] };
      authorizer.observe({ type, resource: roleResource, object: asStored(role) });
      return authorizer.authorize(attributes({ namespace: 'ns' })).decision;
    };
    t.equal(decisionAfter('ADDED', 'get'), 'allow', `a new ${kind}`);
    t.equal(decisionAfter('MODIFIED', 'list'), 'no-opinion', `a ${kind} without the verb`);
    t.equal(decisionAfter('MODIFIED', 'get'), 'allow', `a ${kind} with the verb again`);
    t.equal(decisionAfter('DELETED', 'get'), 'no-opinion', `a deleted ${kind}`);
  }
});
