import { validateValue } from '@naru/api';
import t from '@naru/testkit/tap';
import { structuralErrors } from '../../src/registry/strategies/apiextensions/structural-rules.ts';

await t.test('an int-or-string schema may declare the type string', (t) => {
  const size = { type: 'string', 'x-kubernetes-int-or-string': true } as const;
  t.same(structuralErrors({ type: 'object', properties: { size } }, 'schema'), []);
  t.same(validateValue({ size: 5 }, { type: 'object', properties: { size } }), []);
  t.end();
});
