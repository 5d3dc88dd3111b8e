import { firstIndex } from '@naru/component/order';
import type { Version } from './version.ts';

/** The key and revision of one change. The key's KeyRecord holds the version itself. */
export type Change = Pick<Version, 'key' | 'main' | 'sub'>;

/** A block of changes in columnar layout, at 20 bytes per change. */
interface Segment {
  readonly keys: string[];
  readonly mains: Float64Array;
  readonly subs: Uint32Array;
  length: number;
}

/** Number of changes per segment. Old history is freed one segment at a time. */
const SEGMENT_LENGTH = 4096;

/** All uncompacted changes in revision order. Watchers catch up from it, and compaction consumes it. */
export class History {
  #segments: Segment[] = [];
  /** Number of changes already dropped from the first segment. */
  #head = 0;
  #length = 0;

  get length(): number {
    return this.#length;
  }

  push({ key, main, sub }: Change): void {
    let last = this.#segments.at(-1);
    if (last === undefined || last.length === SEGMENT_LENGTH) this.#segments.push((last = newSegment()));
    const at = last.length++;
    last.keys[at] = key;
    last.mains[at] = main;
    last.subs[at] = sub;
    this.#length++;
  }

  /**
   * Yields the changes at revision `main` or later, oldest first. Changes pushed during iteration are included, but it may end
   * early if a segment is dropped.
   */
  *from(main: number): Generator<Change, void, undefined> {
    const segments = this.#segments;
    let at = firstIndex(0, segments.length, (i) => lastMainOf(segments[i] as Segment) >= main);
    for (; at < segments.length; at++) {
      const segment = segments[at] as Segment;
      const start = firstIndex(at === 0 ? this.#head : 0, segment.length, (i) => (segment.mains[i] ?? 0) >= main);
      for (let i = start; i < segment.length; i++) yield changeAt(segment, i);
    }
  }

  /** The oldest change, if its revision is less than `main`. */
  oldestBefore(main: number): Change | undefined {
    const [first] = this.#segments;
    const oldest = first === undefined ? undefined : changeAt(first, this.#head);
    return oldest !== undefined && oldest.main < main ? oldest : undefined;
  }

  dropOldest(): void {
    const first = this.#segments[0];
    if (first === undefined) return;
    this.#head++;
    this.#length--;
    if (this.#head < first.length) return;
    // Copy the array, so that the segments do not shift under an active iterator.
    this.#segments = this.#segments.slice(1);
    this.#head = 0;
  }
}

function newSegment(): Segment {
  return { keys: [], mains: new Float64Array(SEGMENT_LENGTH), subs: new Uint32Array(SEGMENT_LENGTH), length: 0 };
}

const lastMainOf = ({ mains, length }: Segment): number => mains[length - 1] ?? 0;

function changeAt({ keys, mains, subs }: Segment, i: number): Change {
  return { key: keys[i] ?? '', main: mains[i] ?? 0, sub: subs[i] ?? 0 };
}
