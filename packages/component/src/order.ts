/** The comparator for ascending order. Strings compare by code unit, so latin-1 strings compare as their bytes do. */
export const ascending = <T extends string | bigint>(a: T, b: T): number => (a < b ? -1 : a > b ? 1 : 0);

/** Binary search: returns the first index in [start, end) that satisfies the predicate, or `end` if none does. */
export function firstIndex(start: number, end: number, holds: (index: number) => boolean): number {
  let low = start;
  let high = end;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (holds(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}
