import assert from 'node:assert/strict';
import { SlabAllocator } from '../codec/slab-allocator.ts';
import { archiveEntry, readEntries, type ArchivedEntry, type EntryArchive } from './entry-archive.ts';
import type { Entry, SnapshotMetadata } from './message.ts';

/** Per-entry overhead in a message or the WAL, in addition to the entry's data. */
const ENTRY_OVERHEAD_BYTES = 24;

export function entryBytes(entry: { readonly data: Uint8Array }): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES;
}

interface PendingWrite {
  readonly id: number;
  lastIndex: number;
}

/**
 * The Raft log after its compacted prefix, with the stable, committed and applied indexes.
 *
 * Invariant: applied <= committed <= lastIndex, and stableIndex <= lastIndex. Neither applied nor stableIndex is below
 * compactedIndex, except until a received snapshot is restored and persisted. Only entries that are both committed and stable
 * are returned for applying. `#checkInvariants` asserts this after each change.
 */
export class RaftLog {
  /** Entry i of the log is at #entries[i - compactedIndex - 1]. */
  #entries: (Entry | ArchivedEntry)[];
  readonly #archive: EntryArchive | undefined;
  /** Invariant: the entries up to this index are archived or compacted. A later one is archived only if it was so at the start. */
  #archivedIndex: number;
  /** Size of the applied entries in memory. */
  #appliedBytes = 0;
  readonly #slabs = new SlabAllocator();
  #compactedIndex: number;
  #compactedTerm: number;
  /** The latest snapshot, which is sent to followers that need compacted entries. */
  snapshot: SnapshotMetadata;
  committed: number;
  applied: number;
  /** Last index returned to the driver for applying. */
  #applying: number;
  /** Last index that is on this member's disk. */
  stableIndex: number;
  /** Last index returned to the driver for persisting. */
  #writing: number;
  /** Writes that the driver has not acknowledged yet, in order. Invariant: their last indexes do not decrease. */
  readonly #writes: PendingWrite[] = [];
  /** A received snapshot that has not been returned in a Ready yet. */
  #incoming: SnapshotMetadata | undefined;
  /** The index of the latest received snapshot. */
  #receivedIndex = 0;

  constructor(snapshot: SnapshotMetadata, entries: readonly (Entry | ArchivedEntry)[], archive?: EntryArchive) {
    this.snapshot = snapshot;
    this.#archive = archive;
    this.#archivedIndex = snapshot.index;
    this.#compactedIndex = snapshot.index;
    this.#compactedTerm = snapshot.term;
    this.committed = snapshot.index;
    this.applied = snapshot.index;
    this.#applying = snapshot.index;
    this.stableIndex = snapshot.index;
    this.#writing = snapshot.index;
    this.#entries = [...entries];
    this.stableIndex = this.lastIndex;
    this.#writing = this.lastIndex;
  }

  #checkInvariants(): void {
    const { applied, committed, stableIndex, lastIndex } = this;
    assert(applied <= this.#applying && this.#applying <= committed, 'only committed entries may be applied');
    assert(committed <= lastIndex, 'the commit index must be within the log');
    assert(
      Math.max(stableIndex, this.#writes.at(-1)?.lastIndex ?? 0) <= this.#writing && this.#writing <= lastIndex,
      'only entries that were written may be stable',
    );
    assert(this.#applying <= Math.max(stableIndex, this.#receivedIndex), 'only stable entries may be applied');
    assert(
      this.#compactedIndex <= Math.max(Math.min(applied, stableIndex), this.#receivedIndex),
      'only applied entries may be compacted',
    );
  }

  get compactedIndex(): number {
    return this.#compactedIndex;
  }

  get firstIndex(): number {
    return this.#compactedIndex + 1;
  }

  get lastIndex(): number {
    return this.#compactedIndex + this.#entries.length;
  }

  get lastTerm(): number {
    return this.#entries.at(-1)?.term ?? this.#compactedTerm;
  }

  /** Returns the term of entry `index`, or undefined if it is compacted or does not exist yet. */
  term(index: number): number | undefined {
    if (index === this.#compactedIndex) return this.#compactedTerm;
    return this.#entries[index - this.#compactedIndex - 1]?.term;
  }

  matches(index: number, term: number): boolean {
    return this.term(index) === term;
  }

  /** Whether a log with this last index and term is at least as up to date as this one (Raft thesis, 3.6.1). */
  isUpToDate(index: number, term: number): boolean {
    return term > this.lastTerm || (term === this.lastTerm && index >= this.lastIndex);
  }

  /** Appends consecutive entries, first truncating any existing entries from the first one's index. */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    assert(first.index > this.committed, 'a committed entry must not be replaced');
    assert(first.index <= this.lastIndex + 1, 'the log must have no gaps');
    if (first.index <= this.lastIndex) this.#truncateAfter(first.index - 1);
    for (const entry of entries) this.#entries.push({ ...entry, data: this.#slabs.copy(entry.data) });
    this.#checkInvariants();
  }

  #truncateAfter(index: number): void {
    this.#entries.length = index - this.#compactedIndex;
    this.stableIndex = Math.min(this.stableIndex, index);
    this.#writing = Math.min(this.#writing, index);
    // Cap in-flight writes at the truncation point. Their acknowledgments must not mark the replacement entries as stable, even
    // if those entries are identical.
    for (const write of this.#writes) write.lastIndex = Math.min(write.lastIndex, index);
  }

  /**
   * Appends the leader's entries after `index` if the local entry at `index` has `term`.
   * @returns the last index known to match the leader's log, or undefined if the logs differ at `index`
   */
  maybeAppend(index: number, term: number, entries: readonly Entry[]): number | undefined {
    if (!this.matches(index, term)) return undefined;
    const conflict = entries.findIndex((entry) => !this.matches(entry.index, entry.term));
    if (conflict !== -1) this.append(conflict === 0 ? entries : entries.slice(conflict));
    return index + entries.length;
  }

  /**
   * Returns the last index at or before `index` whose term is at most `term`: the latest point at which the logs can match. The
   * returned term is undefined if that entry is compacted.
   */
  findConflictByTerm(index: number, term: number): { readonly index: number; readonly term: number | undefined } {
    let at = index;
    for (; at > this.#compactedIndex; at--) {
      const ours = this.term(at);
      if (ours === undefined || ours <= term) return { index: at, term: ours };
    }
    return { index: at, term: this.term(at) };
  }

  /** Moves the commit index forward. @returns whether it moved */
  commitTo(index: number): boolean {
    if (index <= this.committed) return false;
    this.committed = index;
    this.#checkInvariants();
    return true;
  }

  /** Returns the entries in [from, to], limited to `bytesMax`. The first entry is returned even if it exceeds the limit. */
  slice(from: number, bytesMax: number, to: number = this.lastIndex): readonly Entry[] {
    assert(from > this.#compactedIndex, 'requested entries must not be compacted');
    const start = from - this.#compactedIndex - 1;
    const stop = to - this.#compactedIndex;
    let end = start;
    let bytes = 0;
    while (end < stop) {
      const entry = this.#entries[end];
      if (entry === undefined) break;
      bytes += 'data' in entry ? entryBytes(entry) : entry.length + ENTRY_OVERHEAD_BYTES;
      if (bytes > bytesMax && end > start) break;
      end++;
    }
    return this.#read(start, end);
  }

  /** Reads one entry at a time, because after a restart the log can be as large as the store. */
  *entriesFrom(from: number): Generator<Entry, void, undefined> {
    for (let index = from; index <= this.lastIndex; index++) yield* this.slice(index, 0);
  }

  /** The entries between two positions of #entries, with their data. */
  #read(start: number, end?: number): readonly Entry[] {
    return readEntries(this.#entries.slice(start, end));
  }

  /** Returns the configuration changes at the start of the log, which add the initial members. Empty after compaction. */
  bootstrapEntries(): readonly Entry[] {
    const end = this.#entries.findIndex(({ type }) => type !== 'conf-change');
    return this.#compactedIndex > 0 ? [] : this.#read(0, end === -1 ? undefined : end);
  }

  /** Whether an entry in [from, to] changes the configuration. */
  hasConfChange(from: number, to: number): boolean {
    for (let index = Math.max(from, this.firstIndex); index <= to; index++)
      if (this.#entries[index - this.#compactedIndex - 1]?.type === 'conf-change') return true;
    return false;
  }

  get hasUnwritten(): boolean {
    return this.#writing < this.lastIndex || this.#incoming !== undefined;
  }

  /** Returns the entries and snapshot that need persisting, and tracks them as write `id`. */
  takeUnwritten(id: number): { readonly entries: readonly Entry[]; readonly snapshot: SnapshotMetadata | undefined } {
    const entries = this.#writing < this.lastIndex ? this.#read(this.#writing - this.#compactedIndex) : [];
    const snapshot = this.#incoming;
    this.#incoming = undefined;
    this.#writing = this.lastIndex;
    this.#writes.push({ id, lastIndex: this.lastIndex });
    this.#checkInvariants();
    return { entries, snapshot };
  }

  /** Marks write `id` and all earlier writes as persisted. */
  written(id: number): void {
    while (this.#writes[0] !== undefined && this.#writes[0].id <= id) {
      const write = this.#writes.shift();
      if (write !== undefined) this.stableIndex = Math.max(this.stableIndex, write.lastIndex);
    }
    this.#checkInvariants();
  }

  get hasCommitted(): boolean {
    return !this.#restoring && this.#applying < Math.min(this.committed, this.stableIndex);
  }

  /** True while a snapshot is being restored. No entries are applied until that completes. */
  get #restoring(): boolean {
    return this.applied < this.#compactedIndex;
  }

  /** Returns the next entries to apply: those that are committed and persisted locally. */
  takeCommitted(bytesMax: number): readonly Entry[] {
    if (!this.hasCommitted) return [];
    const entries = this.slice(this.#applying + 1, bytesMax, Math.min(this.committed, this.stableIndex));
    this.#applying += entries.length;
    this.#checkInvariants();
    return entries;
  }

  appliedTo(index: number): void {
    if (index <= this.applied) return;
    const before = this.applied;
    this.applied = index;
    this.#checkInvariants();
    this.#appliedBytes += this.#bytesInMemory(before, index);
    const archive = this.#archive;
    if (archive === undefined) return;
    while (this.#appliedBytes > archive.keptBytesMax) {
      const at = this.#archivedIndex++ - this.#compactedIndex;
      const entry = this.#entries[at] as Entry | ArchivedEntry;
      if (!('data' in entry)) continue;
      this.#appliedBytes -= entry.data.length;
      this.#entries[at] = archiveEntry(entry, archive.placeOf(entry));
    }
  }

  /** Size of the data of the entries in (after, to] that are neither archived nor compacted. */
  #bytesInMemory(after: number, to: number): number {
    let bytes = 0;
    for (let index = Math.max(after, this.#archivedIndex); index < to; index++) {
      const entry = this.#entries[index - this.#compactedIndex] as Entry | ArchivedEntry;
      if ('data' in entry) bytes += entry.data.length;
    }
    return bytes;
  }

  /** Replaces the whole log with a snapshot from the leader. */
  restore(snapshot: SnapshotMetadata): void {
    assert(snapshot.index > this.committed, 'a snapshot must not roll back committed entries');
    // The uncommitted entries may conflict with the snapshot, so they stop counting as stable, like any that are overwritten.
    this.#truncateAfter(this.committed);
    this.#entries = [];
    this.#archivedIndex = snapshot.index;
    this.#appliedBytes = 0;
    this.#compactedIndex = snapshot.index;
    this.#compactedTerm = snapshot.term;
    this.snapshot = snapshot;
    this.committed = snapshot.index;
    this.#applying = snapshot.index;
    this.#writing = snapshot.index;
    this.#receivedIndex = snapshot.index;
    this.#incoming = snapshot;
    this.#checkInvariants();
  }

  /** Records a snapshot that this member created. */
  snapshotSaved(snapshot: SnapshotMetadata): void {
    assert(snapshot.index <= this.applied, 'a snapshot must contain only applied entries');
    if (snapshot.index > this.snapshot.index) this.snapshot = snapshot;
  }

  /** Discards the entries up to `index`, which the latest snapshot must cover. */
  compact(index: number): void {
    if (index <= this.#compactedIndex) return;
    assert(index <= this.snapshot.index && index <= this.stableIndex, 'compaction must not pass the snapshot index');
    const term = this.term(index);
    assert(term !== undefined, 'the compaction index must be within the log');
    this.#appliedBytes -= this.#bytesInMemory(this.#compactedIndex, index);
    this.#archivedIndex = Math.max(this.#archivedIndex, index);
    this.#entries = this.#entries.slice(index - this.#compactedIndex);
    this.#compactedIndex = index;
    this.#compactedTerm = term;
    this.#checkInvariants();
  }
}
