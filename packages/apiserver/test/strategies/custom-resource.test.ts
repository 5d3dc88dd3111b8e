import t from '@naru/testkit/tap';
import { customResourceStrategy } from '../../src/registry/strategies/custom-resource.ts';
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
