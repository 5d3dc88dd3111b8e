import { firstIndex } from '@naru/component/order';
import type { Place } from '../codec/extent.ts';
import { isRun, type Run, type VersionArchive } from './version-archive.ts';
import { Archived, sizeOf, type Version } from './version.ts';

type Entry = Version | Run;

/** A key and its uncompacted versions. They may span several generations, separated by tombstones. */
export class KeyRecord {
  readonly key: string;
  readonly #archive: VersionArchive | undefined;
  /** Oldest first. Invariant: the last entry is a Version, not a Run. */
  #entries: Entry[];

  constructor(first: Version, archive: VersionArchive | undefined) {
    this.key = first.key;
    this.#archive = archive;
    this.#entries = [first];
  }

  /** Whether compaction has removed all versions. */
  get isEmpty(): boolean {
    return this.#entries.length === 0;
  }

  /**
   * Appends the latest version. Superseded small ones are archived as a run once their total size reaches `runBytesMin`. `place` is
   * where the version starts in the snapshot that it is loaded from.
   */
  push(version: Version, place?: Place): void {
    const entries = this.#entries;
    if (this.#archive !== undefined) {
      let start = entries.length;
      let bytes = 0;
      while (start > 0 && !(entries[start - 1] instanceof Archived)) bytes += sizeOf(entries[--start] as Version);
      if (bytes >= this.#archive.runBytesMin)
        entries.push(this.#archive.pack(entries.splice(start) as Version[], place));
    }
    entries.push(version);
  }

  /** Returns the version visible at revision `main`, or undefined if the key did not exist then. */
  at(main: number): Version | undefined {
    const entry = this.#entries[indexAt(this.#entries, main)];
    const version =
      entry !== undefined && isRun(entry) ? this.#versionsOf(entry).findLast((each) => each.main <= main) : entry;
    return version === undefined || version.version === 0 ? undefined : version;
  }

  /** Whether `at` must read a run for revision `main`. */
  isPackedAt(main: number): boolean {
    const entry = this.#entries[indexAt(this.#entries, main)];
    return entry !== undefined && isRun(entry);
  }

  /** Returns the version or tombstone written at exactly this revision, or undefined if it is compacted. */
  writtenAt(main: number, sub: number): Version | undefined {
    for (let i = indexAt(this.#entries, main); i >= 0; i--) {
      const entry = this.#entries[i] as Entry;
      const found = this.#versionsOf(entry).find((each) => each.main === main && each.sub === sub);
      if (found !== undefined || entry.main < main) return found;
    }
    return undefined;
  }

  /** Returns the versions up to `revision` that survive compaction at `compactRevision`. Runs in between stay packed. */
  visible(at: { readonly revision: number; readonly compactRevision: number }): readonly Entry[] {
    const entries = [...this.#entries];
    this.#unpackAt(entries, at.revision);
    const { keepFrom } = this.#splitAt(entries, at.compactRevision);
    return entries.slice(keepFrom, indexAt(entries, at.revision) + 1);
  }

  /** Drops the versions that no read or watch at `compactRevision` or later can see. @returns the bytes freed */
  prune(compactRevision: number): number {
    const { keepFrom, unpacked } = this.#splitAt(this.#entries, compactRevision);
    if (unpacked !== undefined) this.#archive?.release(unpacked);
    if (keepFrom === 0) return 0;
    let bytes = 0;
    for (const entry of this.#entries.slice(0, keepFrom)) {
      this.#archive?.release(entry);
      bytes += isRun(entry) ? entry.sizeBytes : sizeOf(entry);
    }
    this.#entries = this.#entries.slice(keepFrom);
    return bytes;
  }

  #versionsOf(entry: Entry): readonly Version[] {
    return isRun(entry) ? entry.unpack(this.key) : [entry];
  }

  /**
   * Finds the first entry that survives compaction, and unpacks a run that survives only in part. A run that survives whole stays
   * packed, so that a snapshot takes it over and its old file can be closed.
   */
  #splitAt(
    entries: Entry[],
    compactRevision: number,
  ): { readonly keepFrom: number; readonly unpacked?: Run | undefined } {
    const index = indexAt(entries, compactRevision);
    const unpacked = this.#unpackAt(entries, compactRevision);
    const keepFrom = firstKept(entries, compactRevision);
    if (unpacked === undefined || keepFrom > index) return { keepFrom, unpacked };
    entries.splice(index, unpacked.count, unpacked);
    return { keepFrom };
  }

  /** If the key's state at revision `main` is in a run, replaces that run with its versions. @returns the replaced run */
  #unpackAt(entries: Entry[], main: number): Run | undefined {
    const index = indexAt(entries, main);
    const entry = entries[index];
    if (entry === undefined || !isRun(entry)) return undefined;
    entries.splice(index, 1, ...entry.unpack(this.key));
    return entry;
  }
}

/** Returns the index of the last entry that starts at or before revision `main`, or -1. */
function indexAt(entries: readonly Entry[], main: number): number {
  const last = entries.length - 1;
  // Nearly all reads are at the newest revision.
  if ((entries[last]?.main ?? 0) <= main) return last;
  return firstIndex(0, last, (i) => (entries[i]?.main ?? 0) > main) - 1;
}

/** Returns the index of the first entry that survives compaction. The entry at `compactRevision` must be unpacked. */
function firstKept(entries: readonly Entry[], compactRevision: number): number {
  const index = indexAt(entries, compactRevision);
  if (index === -1) return 0;
  const { version, main } = entries[index] as Version;
  // A tombstone is dropped too, unless it is at the compaction revision, where a watch can still start.
  return version === 0 && main < compactRevision ? index + 1 : index;
}
