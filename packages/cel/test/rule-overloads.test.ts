import { schemaRuleErrors } from '@naru/cel';
import t from '@naru/testkit/tap';

await t.test('in a validation rule, null has the type of an optional but not of a list', async (t) => {
  const problemsOf = (rule: string): unknown[] =>
    schemaRuleErrors({ type: 'object', 'x-kubernetes-validations': [{ rule }] }, '').map(({ detail }) => detail);
  t.same(problemsOf('null.hasValue()'), []);
  t.match(problemsOf('null.isSorted()'), [/found no matching overload for 'isSorted'/u]);
});
