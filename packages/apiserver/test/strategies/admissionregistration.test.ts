import { formatFieldError, validatingAdmissionPolicyBindings } from '@naru/api';
import t from '@naru/testkit/tap';
import { clientConfigErrors } from '../../src/registry/strategies/admissionregistration/webhook-client-config.ts';
import { strategyFor } from '../../src/registry/strategies/strategies.ts';
import { create, objectOf, type Json } from './strategy-fixture.ts';

await t.test('the review versions and rules of a webhook are validated', (t) => {
  const webhook = (fields: Json): string[] =>
    create('ValidatingWebhookConfiguration', {
      webhooks: [
        {
          name: 'a.example.com',
          sideEffects: 'None',
          admissionReviewVersions: ['v1'],
          clientConfig: { url: 'https://localhost/' },
          ...fields,
        },
      ],
    }).errors;
  t.same(webhook({ admissionReviewVersions: ['v9'] }), [
    'webhooks[0].admissionReviewVersions: Invalid value: ["v9"]: must include at least one of v1, v1beta1',
  ]);
  t.same(webhook({ admissionReviewVersions: ['v1', 'v9', 'v1'] }), [
    'webhooks[0].admissionReviewVersions[2]: Invalid value: "v1": duplicate version',
  ]);
  const rule = 'webhooks[0].rules[0]';
  t.same(webhook({ rules: [{}] }), [
    `${rule}.operations: Required value`,
    `${rule}.apiGroups: Required value`,
    `${rule}.apiVersions: Required value`,
    `${rule}.resources: Required value`,
  ]);
  const matched = { operations: ['CREATE'], apiGroups: [''], apiVersions: ['v1'], resources: ['pods', 'pods/*'] };
  t.same(webhook({ rules: [matched] }), []);
  t.same(webhook({ rules: [{ ...matched, operations: ['*', 'PATCH'], scope: 'Some' }] }), [
    `${rule}.operations: Invalid value: ["*","PATCH"]: if '*' is present, must not specify other operations`,
    `${rule}.operations[1]: Unsupported value: "PATCH": supported values: "*", "CONNECT", "CREATE", "DELETE", "UPDATE"`,
    `${rule}.scope: Unsupported value: "Some": supported values: "*", "Cluster", "Namespaced"`,
  ]);
  t.same(webhook({ rules: [{ ...matched, resources: ['pods/*', 'pods/log', '*', 'nodes'] }] }), [
    `${rule}.resources[1]: Invalid value: "pods/log": if 'pods/*' is present, must not specify pods/log`,
    `${rule}.resources: Invalid value: ["pods/*","pods/log","*","nodes"]: if '*' is present, must not specify other resources without subresources`,
  ]);
  t.end();
});

await t.test("the path of a webhook's Service is validated", (t) => {
  const errorsOf = (path: string): readonly string[] =>
    clientConfigErrors('clientConfig', { service: { name: 's', namespace: 'ns', path } }).map(({ detail }) => detail);
  for (const path of ['', '/', '/a', '/a/', '/v1.2/mutate-pods']) t.same(errorsOf(path), [], path);
  t.same(errorsOf('a'), ["must start with a '/'"]);
  t.same(errorsOf('//'), ['segment[0] may not be empty']);
  t.match(errorsOf('/a/B'), [/^segment\[1\]: /u]);
  t.end();
});

await t.test("a binding's validationActions must be known and distinct, and not both Deny and Warn", async (t) => {
  const strategy = strategyFor(validatingAdmissionPolicyBindings);
  const cases: readonly (readonly [actions: string[], ...errors: RegExp[]])[] = [
    [['Deny', 'Audit']],
    [[], /^spec\.validationActions: Required value/u],
    [['deny'], /^spec\.validationActions\[0\]: Unsupported value: "deny"/u],
    [['Warn', 'Warn'], /^spec\.validationActions\[1\]: Duplicate value: "Warn"$/u],
    [['Deny', 'Warn'], /^spec\.validationActions: Invalid value: .* must not contain both Deny and Warn/u],
  ];
  for (const [validationActions, ...errors] of cases) {
    const binding = objectOf('ValidatingAdmissionPolicyBinding', { spec: { policyName: 'p', validationActions } });
    t.match(strategy.validate?.(binding).map(formatFieldError), errors, `[${validationActions.join()}]`);
  }
});
