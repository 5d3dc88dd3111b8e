import t from '@naru/testkit/tap';
import { customResourceStrategy } from '../../src/registry/strategies/custom-resource.ts';
import { scaleErrors } from '../../src/registry/strategies/custom-scale-rules.ts';
import { context, objectOf } from './strategy-fixture.ts';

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
