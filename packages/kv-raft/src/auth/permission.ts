import { ascending } from '@naru/component/order';
import { NO_END, type KeyRange } from '../mvcc/operation.ts';

type PermissionType = 'READ' | 'WRITE' | 'READWRITE';
export const permissionTypes: readonly [PermissionType, ...PermissionType[]] = ['READ', 'WRITE', 'READWRITE'];

/** A permission on one key, a key range, or all keys from a start key onward. */
export interface Permission extends KeyRange {
  readonly permission: PermissionType;
}

/** The keys in [start, end). An undefined `end` is unbounded. */
interface Interval {
  readonly start: string;
  readonly end: string | undefined;
}

function intervalOf(range: KeyRange): Interval {
  if (range.end === '') return { start: range.key, end: `${range.key}\0` };
  return { start: range.key, end: range.end === NO_END ? undefined : range.end };
}

/** The union of several key ranges. Adjacent ranges are merged, so together they can cover a range that neither covers alone. */
export class KeySet {
  /** Sorted, with no two intervals overlapping or adjacent. */
  readonly #intervals: readonly Interval[];

  constructor(ranges: readonly KeyRange[]) {
    const sorted = ranges
      .map(intervalOf)
      .filter(({ start, end }) => end === undefined || start < end)
      .toSorted((a, b) => ascending(a.start, b.start));
    const merged: Interval[] = [];
    for (const next of sorted) {
      const last = merged.at(-1);
      if (last === undefined || (last.end !== undefined && last.end < next.start)) merged.push(next);
      else if (last.end !== undefined && (next.end === undefined || next.end > last.end))
        merged[merged.length - 1] = { start: last.start, end: next.end };
    }
    this.#intervals = merged;
  }

  /** True if every key of `range` is in the set. */
  covers(range: KeyRange): boolean {
    const { start, end } = intervalOf(range);
    const around = this.#intervals.findLast((each) => each.start <= start);
    if (around === undefined) return false;
    if (around.end === undefined) return true;
    return start < around.end && end !== undefined && end <= around.end;
  }
}
