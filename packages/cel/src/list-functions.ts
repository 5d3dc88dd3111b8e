/** The Kubernetes list library (`isSorted`, `sum`, …) and cel-go's list (`distinct`, `flatten`, …) and set extensions. */
import type { Environment } from '@marcbachmann/cel-js';
import { registerSpace, type FunctionSpace } from './function-space.ts';

type Comparable = bigint | number | string | boolean | Date;

export function compare(a: unknown, b: unknown): number {
  const [left, right] = [a as Comparable, b as Comparable];
  return left < right ? -1 : left > right ? 1 : 0;
}

export function equal(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a === 'bigint' || typeof b === 'bigint')
    // An int equals a double with the same numeric value.
    // oxlint-disable-next-line eqeqeq
    return (typeof a === 'number' || typeof b === 'number') && a == b;
  if (a instanceof Date && b instanceof Date) return a.getTime() === b.getTime();
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (Array.isArray(a) !== Array.isArray(b)) return false;
  const [left, right] = [Object.entries(a), b as Record<string, unknown>];
  return left.length === Object.keys(right).length && left.every(([key, value]) => equal(value, right[key]));
}

function extreme(list: readonly unknown[], sign: 1 | -1, name: string): unknown {
  if (list.length === 0) throw new Error(`${name} called on empty list`);
  return list.reduce((best, each) => (compare(each, best) * sign > 0 ? each : best));
}

function sum(list: readonly unknown[]): unknown {
  if (list.length === 0) return 0n;
  const numbers = list as readonly (bigint | number)[];
  return typeof numbers[0] === 'bigint'
    ? numbers.reduce((total, each) => BigInt(total) + BigInt(each), 0n)
    : numbers.reduce((total, each) => Number(total) + Number(each), 0);
}

/** Limits `lists.range()` to roughly the longest list that fits in a request body. */
const RANGE_MAX = 1_000_000n;

function range(end: bigint): bigint[] {
  if (end > RANGE_MAX) throw new Error(`lists.range: ${end} exceeds the limit of ${RANGE_MAX}`);
  return Array.from({ length: Math.max(0, Number(end)) }, (_, i) => BigInt(i));
}

function slice(list: readonly unknown[], start: bigint, end: bigint): unknown[] {
  if (start < 0n || end < 0n) throw new Error(`cannot slice(${start}, ${end}), negative indexes not supported`);
  if (start > end)
    throw new Error(`cannot slice(${start}, ${end}), start index must be less than or equal to end index`);
  if (end > list.length) throw new Error(`cannot slice(${start}, ${end}), list is length ${list.length}`);
  return list.slice(Number(start), Number(end));
}

function flatten(list: readonly unknown[], depth = 1n): unknown[] {
  if (depth < 0n) throw new Error('level must be non-negative');
  return list.flat(Number(depth));
}

const distinct = (list: readonly unknown[]): unknown[] =>
  list.filter((value, i) => list.findIndex((each) => equal(each, value)) === i);

export function registerListFunctions(environment: Environment): void {
  const contains = (list: readonly unknown[], value: unknown): boolean => list.some((each) => equal(each, value));
  registerSpace(environment, 'sets', 'kubernetes.Sets');
  registerSpace(environment, 'lists', 'kubernetes.ListFunctions');
  // No result is `list<A>`, because cel-js leaves `A` unbound for a `dyn` receiver and then refuses to select from the elements.
  environment
    .registerFunction('list.isSorted(): bool', (list: readonly unknown[]) =>
      list.every((each, i) => i === 0 || compare(list[i - 1], each) <= 0),
    )
    .registerFunction('list.sum(): dyn', sum)
    .registerFunction('list.min(): dyn', (list: readonly unknown[]) => extreme(list, -1, 'min'))
    .registerFunction('list.max(): dyn', (list: readonly unknown[]) => extreme(list, 1, 'max'))
    .registerFunction('list.indexOf(dyn): int', (list: readonly unknown[], value: unknown) =>
      BigInt(list.findIndex((each) => equal(each, value))),
    )
    .registerFunction('list.lastIndexOf(dyn): int', (list: readonly unknown[], value: unknown) =>
      BigInt(list.findLastIndex((each) => equal(each, value))),
    )
    .registerFunction('kubernetes.ListFunctions.range(int): list<int>', (_space: FunctionSpace, end: bigint) =>
      range(end),
    )
    .registerFunction('list.slice(int, int): list', slice)
    .registerFunction('list.flatten(): list', (list: readonly unknown[]) => flatten(list))
    .registerFunction('list.flatten(int): list', flatten)
    .registerFunction('list.distinct(): list', distinct)
    .registerFunction('list.reverse(): list', (list: readonly unknown[]) => list.toReversed())
    .registerFunction('list.sort(): list', (list: readonly unknown[]) => list.toSorted(compare))
    .registerFunction(
      'kubernetes.Sets.contains(list, list): bool',
      (_space: FunctionSpace, list: readonly unknown[], wanted: readonly unknown[]) =>
        wanted.every((each) => contains(list, each)),
    )
    .registerFunction(
      'kubernetes.Sets.intersects(list, list): bool',
      (_space: FunctionSpace, list: readonly unknown[], other: readonly unknown[]) =>
        other.some((each) => contains(list, each)),
    )
    .registerFunction(
      'kubernetes.Sets.equivalent(list, list): bool',
      (_space: FunctionSpace, list: readonly unknown[], other: readonly unknown[]) =>
        other.every((each) => contains(list, each)) && list.every((each) => contains(other, each)),
    );
}
