/** Validation and pruning of values against a structural schema. */
import { formatFieldError, listUniquenessErrors, pruneValue, validateValue, type JsonSchema } from '@naru/api';
import t from '@naru/testkit/tap';

const isValid = (value: unknown, schema: JsonSchema): boolean => validateValue(value, schema, 'x').length === 0;

await t.test('the date-time format needs both a valid date and a valid time', async (t) => {
  for (const [text, wanted] of [
    ['2024-02-29T23:59:59Z', true],
    ['2024-02-29t00:00:00.5+09:00', true],
    ['2023-02-29T00:00:00Z', false],
    ['2024-02-29T24:00:00Z', false],
    ['2024-02-29T00:00:00', false],
    ['2024-02-29', false],
  ] as const)
    t.equal(isValid(text, { type: 'string', format: 'date-time' }), wanted, text);
});

await t.test('only the formats float and int32 limit a number to 32 bits', async (t) => {
  for (const [value, schema, wanted] of [
    [1e38, { type: 'number', format: 'float' }, true],
    [1e39, { type: 'number', format: 'float' }, false],
    [1e39, { type: 'number', format: 'double' }, true],
    [1e39, { type: 'number' }, true],
    [-(2 ** 31), { type: 'integer', format: 'int32' }, true],
    [2 ** 31, { type: 'integer', format: 'int32' }, false],
    [2 ** 31, { type: 'integer' }, true],
  ] as const)
    t.equal(isValid(value, schema), wanted, `${value} as ${JSON.stringify(schema)}`);
});

await t.test('a duplicate in a nested set is reported with its full path', async (t) => {
  const set: JsonSchema = { type: 'array', 'x-kubernetes-list-type': 'set', items: { type: 'string' } };
  const spec: JsonSchema = { properties: { tags: set, byZone: { additionalProperties: set } } };
  const value = { spec: { tags: ['a', 'a'], byZone: { east: ['a', 'b', 'b'] } } };
  t.same(listUniquenessErrors(value, { properties: { spec } }).map(formatFieldError), [
    'spec.tags[1]: Duplicate value: "a"',
    'spec.byZone[east][2]: Duplicate value: "b"',
  ]);
});

await t.test('additionalProperties: true keeps unknown keys, and prunes the fields of their values', async (t) => {
  const value = { a: 1, b: { c: 2 } };
  t.same(pruneValue(value, { type: 'object', additionalProperties: true }), ['b.c']);
  t.same(value, { a: 1, b: {} });
});
