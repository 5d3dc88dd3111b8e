import { cloneJson, equalJson, isJsonObject, parseJson, semanticDeepEqual } from '@naru/api';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';

await t.test('every int64 keeps its digits, wherever it is in the text', (t) => {
  const int64 = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n });
  const nearLimit = fc.bigInt({ min: 2n ** 53n - 3n, max: 2n ** 53n + 3n });
  fc.assert(
    fc.property(fc.oneof(int64, nearLimit), fc.stringMatching(/^[\da :]{0,40}$/u), (integer, key) => {
      for (const text of [`${integer}`, `["${key}",${integer}]`, `{"${key}":${integer}}`])
        if (JSON.stringify(cloneJson(parseJson(text))) !== text) return false;
      return JSON.stringify(parseJson(`[\n${' '.repeat(key.length)}${integer} ]`)) === `[${integer}]`;
    }),
    propertyRuns(2000),
  );
  t.end();
});

await t.test('other numbers stay numbers', (t) => {
  for (const text of ['9007199254740991', '9223372036854775808', '-9223372036854775809', '1e18', '0.12345678901234567'])
    t.equal(parseJson(text), Number(text));
  t.end();
});

await t.test('a large integer is a scalar that compares by its digits', (t) => {
  const [large, same, next] = parseJson('[9007199254740992,9007199254740992,9007199254740993]') as unknown[];
  t.notOk(isJsonObject(large));
  for (const equal of [equalJson, semanticDeepEqual]) {
    t.ok(equal(large, same));
    t.ok(equal(parseJson('1000000000000000000'), 1e18));
    for (const other of [next, {}, undefined, '9007199254740992', 0])
      t.notOk(equal(large, other) || equal(other, large));
  }
  t.equal((large as number) / 2, 2 ** 52);
  t.end();
});
