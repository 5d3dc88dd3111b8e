/** Completion indexes in their text form: ascending numbers and ranges, such as `1,3-5,7`. */

export type Interval = readonly [first: number, last: number];

/** Returns the intervals, or upstream's message if the text is malformed or an index is not below `completions`. */
export function parseIndexList(text: string, completions: number): readonly Interval[] | string {
  const intervals: Interval[] = [];
  let previous = -1;
  for (const part of text === '' ? [] : text.split(',')) {
    const ends = part.split('-');
    if (ends.length > 2)
      return `the fragment ${JSON.stringify(part)} violates the requirement that an index interval can have at most two parts separated by '-'`;
    for (const end of ends) {
      if (!/^\+?\d+$/u.test(end)) return `cannot convert string to integer for index: ${JSON.stringify(end)}`;
      if (Number(end) >= completions) return `too large index: ${JSON.stringify(end)}`;
      if (Number(end) <= previous) return `non-increasing order, previous: ${previous}, current: ${Number(end)}`;
      previous = Number(end);
    }
    intervals.push([Number(ends[0]), previous]);
  }
  return intervals;
}

/** The lowest index that is in both lists. */
export function firstCommonIndex(a: readonly Interval[], b: readonly Interval[]): number | undefined {
  const all = [...a, ...b].toSorted(([x], [y]) => x - y);
  return all.find(([first], i) => first <= (all[i - 1]?.[1] ?? -1))?.[0];
}
