import assert from 'node:assert/strict';
import type { ByteSource, Place } from '../codec/extent.ts';
import type { Entry } from '../raft/message.ts';

export type EntryId = Pick<Entry, 'index' | 'term'>;

/** Consecutive entries of one term in one segment. */
interface Span {
  readonly source: ByteSource;
  readonly term: number;
  readonly firstIndex: number;
  readonly positions: number[];
}

/** Finds the data of each entry in the WAL's segments. */
export class EntryPlaces {
  /** In the order of writing. A span replaces the entries of earlier ones from its first index on. */
  #spans: Span[] = [];

  add({ index, term }: EntryId, source: ByteSource, position: number): void {
    const last = this.#spans.at(-1);
    if (last?.source === source && last.term === term && index === last.firstIndex + last.positions.length)
      last.positions.push(position);
    else this.#spans.push({ source, term, firstIndex: index, positions: [position] });
  }

  /** The term tells an entry that is not written yet from the discarded one whose index it takes. */
  of({ index, term }: EntryId): Place {
    const span = this.#spans.findLast(({ firstIndex }) => firstIndex <= index);
    const position = span?.positions[index - span.firstIndex];
    assert(span?.term === term && position !== undefined, 'the entry must be in the WAL');
    return { source: span.source, position };
  }

  forget(source: ByteSource): void {
    this.#spans = this.#spans.filter((span) => span.source !== source);
  }
}
