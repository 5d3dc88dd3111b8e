import { formatFieldError, type Taint } from '@naru/api';
import { validateNodeSelector, validateTaints } from '@naru/api/rules';
import t from '@naru/testkit/tap';

await t.test('a taint needs an effect, and is unique by key and effect', async (t) => {
  const errorsOf = (...effects: (string | undefined)[]): string[] =>
    validateTaints(
      'taints',
      effects.map((effect) => ({ key: 'k', effect }) as Taint),
    ).map(formatFieldError);
  t.same(errorsOf('NoSchedule', 'NoExecute'), []);
  t.same(errorsOf(undefined), ['taints[0].effect: Required value']);
  t.same(errorsOf(''), ['taints[0].effect: Required value']);
  t.match(errorsOf('Never'), [/^taints\[0\]\.effect: Unsupported value: "Never"/u]);
  t.match(errorsOf('NoSchedule', 'NoSchedule'), [/^taints\[1\]: Duplicate value: .*unique by key and effect pair$/u]);
});

await t.test('the operator of a node selector requirement decides how many values it takes', async (t) => {
  const none = "Forbidden: may not be specified when `operator` is 'Exists' or 'DoesNotExist'";
  const some = "Required value: must be specified when `operator` is 'In' or 'NotIn'";
  const one = "Required value: must be specified single value when `operator` is 'Lt' or 'Gt'";
  const cases: readonly (readonly [operator: string, values: string[], error?: string])[] = [
    ['Exists', []],
    ['Exists', ['1'], none],
    ['DoesNotExist', ['1'], none],
    ['In', ['1', '2']],
    ['NotIn', [], some],
    ['Gt', ['1']],
    ['Gt', [], one],
    ['Lt', ['1', '2'], one],
  ];
  for (const [operator, values, error] of cases)
    t.same(
      validateNodeSelector('s', [{ matchExpressions: [{ key: 'k', operator, values }] }]).map(formatFieldError),
      error === undefined ? [] : [`s.nodeSelectorTerms[0].matchExpressions[0].values: ${error}`],
      `${operator} with ${values.length} values`,
    );
});
