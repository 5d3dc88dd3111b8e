import { formatFieldError, validateValue } from '@naru/api';
import t from '@naru/testkit/tap';
import { conversionErrors } from '../../src/registry/strategies/apiextensions/conversion-rules.ts';
import { schemaErrors } from '../../src/registry/strategies/apiextensions/schema-rules.ts';
import { structuralErrors } from '../../src/registry/strategies/apiextensions/structural-rules.ts';
import { customResourceStrategy } from '../../src/registry/strategies/custom-resource.ts';
import { scaleErrors } from '../../src/registry/strategies/custom-scale-rules.ts';
import { context, objectOf } from './strategy-fixture.ts';

await t.test('an int-or-string schema may declare the type string', (t) => {
  const size = { type: 'string', 'x-kubernetes-int-or-string': true } as const;
  t.same(structuralErrors({ type: 'object', properties: { size } }, 'schema'), []);
  t.same(validateValue({ size: 5 }, { type: 'object', properties: { size } }), []);
  t.end();
});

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

await t.test('adding a finalizer without a domain and path to a custom resource causes a warning', async (t) => {
  const strategy = customResourceStrategy({
    schema: { type: 'object' },
    hasStatus: false,
    scale: undefined,
    selectableFields: {},
  });
  const widget = (...finalizers: string[]) => objectOf('Widget', { metadata: { finalizers } });
  const warnings: string[] = [];
  strategy.validateUpdate?.(widget('old', 'new', 'example.com', 'example.com/a', 'orphan'), widget('old'), {
    ...context,
    warn: (text) => void warnings.push(text),
  });
  t.match(warnings, [
    /^metadata\.finalizers: "example\.com": prefer a domain-qualified finalizer name including a path \(\/\) to/u,
    /^metadata\.finalizers: "new": prefer a domain-qualified finalizer name to/u,
  ]);
});

await t.test('the scale subresource needs non-negative integers as replicas, and a string as selector', async (t) => {
  const paths = { specReplicasPath: '.spec.n', statusReplicasPath: '.status.n', labelSelectorPath: '.status.selector' };
  const invalidFields = (object: object, isStatus = false): string[] =>
    scaleErrors(object, paths, { isStatus }).map(({ field }) => field);
  t.same(invalidFields({ spec: { n: 0 }, status: { n: 1, selector: 'a=b' } }), []);
  t.same(invalidFields({ spec: { n: -1 }, status: { n: '1', selector: { a: 'b' } } }), Object.values(paths));
  t.same(invalidFields({ spec: { n: -1 } }, true), [], 'a status update does not check the spec');
});
