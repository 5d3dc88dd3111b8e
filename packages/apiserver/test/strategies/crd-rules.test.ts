/** Validation of a CustomResourceDefinition's schema and conversion. */
import { formatFieldError } from '@naru/api';
import t from '@naru/testkit/tap';
import { conversionErrors } from '../../src/registry/strategies/apiextensions/conversion-rules.ts';
import { schemaErrors } from '../../src/registry/strategies/apiextensions/schema-rules.ts';

const errorsOfField = (field: object): string[] =>
  schemaErrors({ type: 'object', properties: { a: field } }, 'schema', {
    hasStatus: false,
    isLegacy: false,
    isUnchanged: false,
  }).map(formatFieldError);

await t.test('a schema with $ref or $schema is rejected', async (t) => {
  t.same(errorsOfField({ type: 'string', $ref: '#/b' }), [
    'schema.properties[a].$ref: Forbidden: $ref is not supported',
  ]);
  t.same(errorsOfField({ type: 'string', $schema: 'draft-04' }), [
    `schema: Invalid value: "": OpenAPIV3Schema 'schema' is not supported`,
  ]);
});

await t.test("a default in an embedded resource's metadata must result in valid metadata", async (t) => {
  const errorsOf = (labels: object): string[] =>
    errorsOfField({
      type: 'object',
      'x-kubernetes-embedded-resource': true,
      properties: { metadata: { type: 'object', default: { labels } } },
    });
  t.same(errorsOf({ app: 'web' }), []);
  t.match(errorsOf({ app: '-' }), [
    /^schema\.properties\[a\]\.properties\[metadata\]\.default: .* must result in valid metadata: metadata\.labels: /u,
  ]);
});

await t.test(
  'Webhook conversion needs a client config and a known review version, and None allows neither',
  async (t) => {
    const clientConfig = { url: 'https://example.com/convert' };
    const cases: readonly (readonly [strategy: string, hasConfig: boolean, versions: string[], ...errors: RegExp[]])[] =
      [
        ['Webhook', true, ['v1']],
        ['Webhook', false, ['v1'], /^spec\.conversion\.webhookClientConfig: Required value/u],
        ['Webhook', true, [], /^spec\.conversion\.conversionReviewVersions: Required value$/u],
        [
          'Webhook',
          true,
          ['v2'],
          /^spec\.conversion\.conversionReviewVersions: Invalid value: .* must include at least one/u,
        ],
        ['None', true, [], /^spec\.conversion\.webhookClientConfig: Forbidden/u],
        ['None', false, ['v1'], /^spec\.conversion\.conversionReviewVersions: Forbidden/u],
      ];
    for (const [strategy, hasConfig, conversionReviewVersions, ...errors] of cases) {
      const conversion = { strategy, webhook: { ...(hasConfig ? { clientConfig } : {}), conversionReviewVersions } };
      t.match(conversionErrors(conversion).map(formatFieldError), errors, JSON.stringify(conversion));
    }
  },
);
