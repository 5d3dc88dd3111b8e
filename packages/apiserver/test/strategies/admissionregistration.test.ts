import t from '@naru/testkit/tap';
import { clientConfigErrors } from '../../src/registry/strategies/admissionregistration/webhook-client-config.ts';
import { create, type Json } from './strategy-fixture.ts';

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
