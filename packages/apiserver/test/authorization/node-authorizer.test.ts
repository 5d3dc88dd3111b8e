import { pods, type Pod } from '@naru/api';
import t from '@naru/testkit/tap';
import { NodeAuthorizer } from '../../src/authorization/node-authorizer.ts';
import { asStored } from '../object-fixture.ts';
import { attributes } from './attributes.ts';

await t.test("a node has only specific verbs and subresources on its pods' Secrets and ServiceAccounts", async (t) => {
  const authorizer = new NodeAuthorizer();
  const pod: Pod = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'p', namespace: 'ns' },
    spec: { nodeName: 'n1', serviceAccountName: 'x', imagePullSecrets: [{ name: 'x' }], containers: [] },
  };
  authorizer.observe({ type: 'ADDED', resource: pods, object: asStored(pod) });
  const user = { name: 'system:node:n1', groups: ['system:nodes'] };
  for (const [resource, subresource, wanted] of [
    ['secrets', '', ['get', 'list', 'watch']],
    ['secrets', 'status', []],
    ['serviceaccounts', '', ['get']],
    ['serviceaccounts', 'token', ['create']],
    ['serviceaccounts', 'status', []],
  ] as const) {
    const allowed = ['get', 'list', 'watch', 'create', 'update', 'patch', 'delete'].filter(
      (verb) =>
        authorizer.authorize(attributes({ user, verb, resource, subresource, namespace: 'ns', name: 'x' })).decision ===
        'allow',
    );
    t.same(allowed, wanted, `${resource}/${subresource}`);
  }
});
