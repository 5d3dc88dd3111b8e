// Property tests of CEL with generated expressions.
import { celEnvironment, CelError, compileCel, fromCel, toCel } from '@naru/cel';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns, scaled } from '@naru/testkit/scale';

const environment = celEnvironment(['self']);
const self = toCel({ a: 1, list: [1, 2], text: 'x', map: { b: true } });
const evaluate = (expression: string): unknown => fromCel(compileCel(environment, expression).evaluate({ self }));

const tokens =
  'self .a .list .text .map .?b [0] ["b"] [ ] ( ) { } ? : , . + - * / % ! == != < <= > >= && || in 1 2u 0x1f 1.5 1e400 9223372036854775808 true null "s" r"\\d" b"\\xff" "\\u00e9" \'\'\' """ has( size( .all(x, .exists(x, .map(x, x .matches( string( int( duration( .orValue( optional.of( cel.bind(x, // \\ \n é'.split(
    ' ',
  );

await t.test('any text either evaluates or throws a CelError', (t) => {
  const text = fc.array(fc.constantFrom(...tokens), { maxLength: 12 }).map((each) => each.join(''));
  let values = 0;
  const found = fc.check(
    fc.property(fc.oneof(text, fc.string()), (expression) => {
      try {
        evaluate(expression);
        values++;
        return true;
      } catch (error) {
        // Values without a JSON form are left to the caller.
        return error instanceof CelError || (error instanceof TypeError && /JSON|too large/u.test(error.message));
      }
    }),
    propertyRuns(5000),
  );
  t.notOk(found.failed, `${JSON.stringify(found.counterexample)} ${String(found.errorInstance)}`);
  t.ok(values > scaled(50), `${values} of them have a value`);
  t.end();
});

/** A JSON value as CEL writes it. */
function literalOf(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(literalOf).join(', ')}]`;
  if (typeof value === 'object' && value !== null)
    return `{${Object.entries(value)
      .map(([key, each]) => `${JSON.stringify(key)}: ${literalOf(each)}`)
      .join(', ')}}`;
  return typeof value === 'number' && !Number.isInteger(value) ? value.toExponential() : JSON.stringify(value);
}

await t.test('a literal evaluates to the value that it was written from', (t) => {
  const { value: any } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom(null, true, false),
      fc.maxSafeInteger(),
      fc
        .double({ noNaN: true, noDefaultInfinity: true, min: -1e300, max: 1e300 })
        .filter((each) => !Object.is(each, -0)),
      fc.string({ unit: 'binary' }),
      fc.array(tie('value'), { maxLength: 4 }),
      fc.dictionary(fc.string({ unit: 'binary' }), tie('value'), { maxKeys: 4, noNullPrototype: true }),
    ),
  }));
  fc.assert(
    fc.property(any, (value) => {
      t.strictSame(evaluate(literalOf(value)), value, literalOf(value));
    }),
    propertyRuns(300),
  );
  t.end();
});

/** An expression, the precedence of its outermost operator, and its value. */
interface Expression<T> {
  readonly text: string;
  readonly level: number;
  readonly value: T;
}

/** With parentheses only where they are needed: operators of one level are read from left to right. */
function binary<A, B>(operator: string, level: number, apply: (left: A, right: A) => B) {
  return ([left, right]: readonly [Expression<A>, Expression<A>]): Expression<B> => {
    const [first, second] = [left.level < level, right.level <= level];
    const inParentheses = ({ text }: Expression<A>, is: boolean): string => (is ? `(${text})` : text);
    const text = `${inParentheses(left, first)} ${operator} ${inParentheses(right, second)}`;
    return { text, level, value: apply(left.value, right.value) };
  };
}

await t.test("operators follow CEL's precedence and associativity", (t) => {
  const { truth } = fc.letrec<{ number: Expression<bigint>; truth: Expression<boolean> }>((tie) => {
    const [numbers, truths] = [fc.tuple(tie('number'), tie('number')), fc.tuple(tie('truth'), tie('truth'))];
    return {
      number: fc.oneof(
        { maxDepth: 4 },
        fc.nat({ max: 9 }).map((value) => ({ text: String(value), level: 9, value: BigInt(value) })),
        numbers.map(binary('+', 5, (a: bigint, b: bigint) => a + b)),
        numbers.map(binary('-', 5, (a: bigint, b: bigint) => a - b)),
        numbers.map(binary('*', 6, (a: bigint, b: bigint) => a * b)),
        numbers.map(([each]) => ({ text: `-(${each.text})`, level: 7, value: -each.value })),
      ),
      truth: fc.oneof(
        { maxDepth: 4 },
        numbers.map(binary('<', 4, (a: bigint, b: bigint) => a < b)),
        numbers.map(binary('==', 4, (a: bigint, b: bigint) => a === b)),
        numbers.map(binary('>=', 4, (a: bigint, b: bigint) => a >= b)),
        truths.map(binary('&&', 3, (a: boolean, b: boolean) => a && b)),
        truths.map(binary('||', 2, (a: boolean, b: boolean) => a || b)),
        truths.map(([each]) => ({ text: `!(${each.text})`, level: 7, value: !each.value })),
        fc.tuple(tie('truth'), truths).map(([condition, [yes, no]]) => ({
          text: `(${condition.text}) ? (${yes.text}) : ${no.text}`,
          level: 1,
          value: condition.value ? yes.value : no.value,
        })),
      ),
    };
  });
  fc.assert(
    fc.property(truth, ({ text, value }) => evaluate(text) === value),
    propertyRuns(500),
  );
  t.end();
});
