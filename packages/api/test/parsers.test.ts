// Property tests of the parsers for user input: they throw only their own errors, and parse formatted values back.
import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import fc from 'fast-check';
import {
  escapeFieldValue,
  findJsonPath,
  isStatusError,
  JsonPathError,
  parseFieldSelector,
  parseJsonPath,
  parseLabelSelector,
  parseQuantity,
  QuantityError,
} from '@naru/api';

const run = propertyRuns(2000);
/** Text of the characters that mean something to a parser, and a few others. */
const textOf = (characters: string): fc.Arbitrary<string> =>
  fc.array(fc.constantFrom(...characters.split('')), { maxLength: 24 }).map((each) => each.join(''));

await t.test('every parser accepts arbitrary text or throws its own error type', (t) => {
  const parsers: readonly (readonly [string, string, (text: string) => unknown, (error: unknown) => boolean])[] = [
    ['JSONPath', '.[]{}$*@?()=!<>"\'\\:-,01ab ', parseJsonPath, (error) => error instanceof JsonPathError],
    ['label selectors', '=!<>(),ab1-./ inot\\', parseLabelSelector, isStatusError],
    ['field selectors', '=!,ab.\\ ', parseFieldSelector, isStatusError],
    ['quantities', '0123456789.+-eEkKMGTPinum ', parseQuantity, (error) => error instanceof QuantityError],
  ];
  for (const [title, characters, parse, isExpected] of parsers) {
    const unexpected = fc.check(
      fc.property(textOf(characters), (text) => {
        try {
          parse(text);
          return true;
        } catch (error) {
          return isExpected(error);
        }
      }),
      run,
    );
    t.notOk(unexpected.failed, `${title}: ${JSON.stringify(unexpected.counterexample)}`);
  }
  t.end();
});

await t.test('a quoted path finds any field', (t) => {
  fc.assert(
    fc.property(fc.array(fc.string({ minLength: 1 }), { minLength: 1, maxLength: 4 }), fc.integer(), (names, value) => {
      const path = names.map((name) => `['${name.replaceAll(/['\\]/gu, String.raw`\$&`)}']`).join('');
      const object = names.reduceRight<unknown>((inner, name) => Object.fromEntries([[name, inner]]), value);
      t.strictSame(findJsonPath(object, parseJsonPath(path)), [value], path);
    }),
    propertyRuns(300),
  );
  t.end();
});

await t.test('a field selector matches the value that was escaped for it', (t) => {
  fc.assert(
    fc.property(fc.string(), fc.string(), (value, other) => {
      const { requirements } = parseFieldSelector(`a=${escapeFieldValue(value)},b!=${escapeFieldValue(other)}`);
      t.match(requirements, [
        { field: 'a', value },
        { field: 'b', value: other },
      ]);
    }),
    propertyRuns(300),
  );
  t.end();
});
