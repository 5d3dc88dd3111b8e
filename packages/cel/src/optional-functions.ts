/** Functions and comparisons for optional values that cel-js lacks. */
import { evaluate, Optional, type Environment } from '@marcbachmann/cel-js';
import { equal } from './list-functions.ts';

function isZero(value: unknown): boolean {
  if (value === null || value === '' || value === false || value === 0 || value === 0n) return true;
  if (value instanceof Date || typeof value !== 'object') return false;
  if (value instanceof Uint8Array || Array.isArray(value)) return value.length === 0;
  return value instanceof Map ? value.size === 0 : isPlain(value) && Object.keys(value).length === 0;
}

const isPlain = (value: object): boolean => [Object.prototype, null].includes(Object.getPrototypeOf(value) as object);

const equalOptionals = (a: Optional, b: Optional): boolean =>
  a.hasValue() && b.hasValue() ? equal(a.value(), b.value()) : a.hasValue() === b.hasValue();

const present = (list: readonly Optional[]): unknown[] =>
  list.filter((each) => each.hasValue()).map((each) => each.value());

export function registerOptionalFunctions(environment: Environment): void {
  // cel-js does not export the class of type values.
  const Type = (evaluate('int') as object).constructor as new (name: string) => object;
  const optionalType = new Type('optional_type');
  environment
    .registerConstant('optional_type', 'type', optionalType)
    .registerFunction('type(optional): type', () => optionalType)
    .registerOperator('optional == optional', equalOptionals)
    // No optional equals null, not even `optional.none()`.
    .registerOperator('optional == null', () => false)
    .registerFunction('OptionalNamespace.ofNonZeroValue(A): optional<A>', (_space: unknown, value: unknown) =>
      isZero(value) ? Optional.none() : Optional.of(value),
    )
    .registerFunction('OptionalNamespace.unwrap(list): list', (_space: unknown, list: readonly Optional[]) =>
      present(list),
    )
    .registerFunction('list.unwrapOpt(): list', present)
    .registerFunction('list.first(): optional<dyn>', (list: readonly unknown[]) => Optional.of(list[0]))
    .registerFunction('list.last(): optional<dyn>', (list: readonly unknown[]) => Optional.of(list.at(-1)));
}
