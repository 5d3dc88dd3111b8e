import { builtInResources, normalizeZeroValues } from '@naru/api';
import t from '@naru/testkit/tap';
import { registrationFor } from '../../src/registry/resource-stack.ts';
import { context, objectOf, type Json } from './strategy-fixture.ts';

await t.test('no strategy or table throws on an object with missing fields', (t) => {
  const shapes: readonly Json[] = [
    {},
    { spec: {} },
    { spec: { template: {} } },
    { spec: { template: { spec: {} }, jobTemplate: {} } },
    { spec: { jobTemplate: { spec: {} }, selector: {} }, status: {} },
  ];
  for (const resource of builtInResources) {
    const { strategy, table } = registrationFor(resource);
    t.doesNotThrow(() => {
      for (const shape of shapes) {
        const object = objectOf(resource.kind, shape);
        const old = objectOf(resource.kind, shape);
        for (const valueOf of Object.values(strategy.selectableFields ?? {})) valueOf(old);
        table.cells(old);
        // As decoding does.
        for (const each of [object, old]) normalizeZeroValues(resource.model, each);
        strategy.applyDefaults?.(object);
        strategy.prepareForCreate?.(object, context);
        strategy.validate?.(object);
        strategy.prepareForUpdate?.(object, old, context);
        strategy.validateUpdate?.(object, old);
        strategy.prepareForStatusUpdate?.(object, old, context);
        strategy.warnings?.(object);
        strategy.gracePeriodSeconds?.(object, undefined);
      }
    }, `${resource.resource}.${resource.group}`);
  }
  t.end();
});
