/** Parses and formats the completion indexes of Indexed Jobs, such as `1,3-5,7`. */
import type { Pod } from '@naru/api';
import { firstIndex } from '@naru/component/order';

export const INDEX = 'batch.kubernetes.io/job-completion-index';

export function indexOf({ metadata }: Pod): number | undefined {
  const text = metadata.annotations?.[INDEX];
  return text !== undefined && /^\d+$/u.test(text) ? Number(text) : undefined;
}

interface Range {
  readonly first: number;
  readonly last: number;
}

/** An immutable set of indexes. It holds ranges, because one range may span two billion. */
export class IndexSet {
  readonly size: number;
  /** Invariant: ascending, with a gap between any two. */
  readonly #ranges: Range[] = [];

  constructor(ranges: readonly Range[] = []) {
    for (const range of ranges.toSorted((a, b) => a.first - b.first)) {
      const previous = this.#ranges.at(-1);
      if (previous === undefined || range.first > previous.last + 1) this.#ranges.push(range);
      else this.#ranges[this.#ranges.length - 1] = { first: previous.first, last: Math.max(previous.last, range.last) };
    }
    this.size = this.#ranges.reduce((sum, { first, last }) => sum + last - first + 1, 0);
  }

  static of(indexes: readonly number[]): IndexSet {
    return new IndexSet(indexes.map((index) => ({ first: index, last: index })));
  }

  union(other: IndexSet | undefined): IndexSet {
    return other === undefined ? this : new IndexSet([...this.#ranges, ...other.#ranges]);
  }

  has(index: number): boolean {
    return this.nextAbsent(index) !== index;
  }

  /** The lowest index from `index` on that is not in the set. */
  nextAbsent(index: number): number {
    const ranges = this.#ranges;
    const range = ranges[firstIndex(0, ranges.length, (i) => index <= (ranges[i]?.last ?? Infinity))];
    return range === undefined || index < range.first ? index : range.last + 1;
  }

  /** Runs of three or more are written as a range. */
  toString(): string {
    return this.#ranges
      .map(({ first, last }) => (first === last ? `${first}` : `${first}${last === first + 1 ? ',' : '-'}${last}`))
      .join(',');
  }
}

export function indexesOf(pods: readonly Pod[]): IndexSet {
  return IndexSet.of(pods.flatMap((pod) => indexOf(pod) ?? []));
}

/** Returns the listed indexes below `completions`. Malformed parts are skipped. */
export function parseIndexes(text: string | undefined, completions: number): IndexSet {
  const ranges = (text ?? '').split(',').flatMap((part) => {
    const match = /^(\d+)(?:-(\d+))?$/u.exec(part);
    if (match === null) return [];
    const first = Number(match[1]);
    const last = Math.min(Number(match[2] ?? first), completions - 1);
    return first <= last ? [{ first, last }] : [];
  });
  return new IndexSet(ranges);
}
