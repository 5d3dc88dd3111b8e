import { celEnvironment, compileCel } from '@naru/cel';
import t from '@naru/testkit/tap';
import type { AuthorizationAttributes, Authorizer } from '../../src/authorization/authorizer.ts';
import { expressionAuthorizer } from '../../src/authorization/expression-authorizer.ts';
import { attributes } from './attributes.ts';

await t.test("CEL's authorizer checks resources and paths, for the user or a ServiceAccount", async (t) => {
  const environment = celEnvironment(['authorizer']);
  const checksOf = (expression: string): AuthorizationAttributes[] => {
    const checks: AuthorizationAttributes[] = [];
    const recorder: Authorizer = {
      authorize(check) {
        checks.push(check);
        return { decision: 'allow', reason: '' };
      },
    };
    const authorizer = expressionAuthorizer(recorder, attributes().user, {});
    compileCel(environment, `authorizer.${expression}.check('get').allowed()`).evaluate({ authorizer });
    return checks;
  };
  t.same(checksOf("group('apps').resource('deployments').subresource('scale').namespace('ns').name('d')"), [
    attributes({
      group: 'apps',
      version: '*',
      resource: 'deployments',
      subresource: 'scale',
      namespace: 'ns',
      name: 'd',
    }),
  ]);
  t.same(checksOf("path('/healthz')"), [
    attributes({ isResourceRequest: false, path: '/healthz', version: '', resource: '' }),
  ]);
  t.match(checksOf("serviceAccount('ns', 'robot').path('/healthz')"), [
    { user: { name: 'system:serviceaccount:ns:robot' } },
  ]);
});
