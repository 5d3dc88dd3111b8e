import { configMaps, validatingAdmissionPolicies, validatingAdmissionPolicyBindings } from '@naru/api';
import t from '@naru/testkit/tap';
import type { Authorizer } from '../../src/authorization/authorizer.ts';
import { createAuthorizer } from '../../src/authorization/cluster-authorizer.ts';
import { admit, cluster, plugins } from '../admission-fixture.ts';

await t.test("a policy's authorizer checks reach the webhook only if its match conditions hold", async (t) => {
  const reviewed: string[] = [];
  const webhook: Authorizer = {
    authorize: () => ({ decision: 'no-opinion', reason: '' }),
    async decide({ name }) {
      reviewed.push(name);
      return await Promise.resolve({ decision: name === 'allowed' ? 'allow' : 'no-opinion', reason: '' });
    },
  };
  const resourceRules = [{ apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['configmaps'] }];
  const expression = "authorizer.group('').resource('secrets').name(object.metadata.name).check('get').allowed()";
  const store = cluster()
    .set(validatingAdmissionPolicies, {
      metadata: { name: 'p' },
      spec: {
        failurePolicy: 'Fail',
        matchConstraints: { resourceRules },
        matchConditions: [{ name: 'not-exempt', expression: "object.metadata.name != 'exempt'" }],
        validations: [{ expression, message: 'no access to the Secret' }],
      },
    })
    .set(validatingAdmissionPolicyBindings, {
      metadata: { name: 'b' },
      spec: { policyName: 'p', validationActions: ['Deny'] },
    });
  const list = plugins({ authorizer: createAuthorizer({ modes: [webhook] }) });
  const create = async (name: string): Promise<unknown> =>
    await admit(list, store, {
      resource: configMaps,
      object: { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, namespace: 'ns' } },
    });
  await t.resolves(create('allowed'));
  await t.rejects(create('other'), { message: /denied request: no access to the Secret$/u });
  await t.resolves(create('exempt'));
  t.same(reviewed, ['allowed', 'other']);
});
