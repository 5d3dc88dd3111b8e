import sortedBtree from 'sorted-btree';
import type { Place, StoredBytes } from '../codec/extent.ts';
import type { LeaseStore } from '../lease/lease-store.ts';
import { History, type Change } from './history.ts';
import { KeyRecord } from './key-record.ts';
import {
  NO_END,
  refuse,
  type DeleteRangeOperation,
  type DeleteRangeResult,
  type KeyRange,
  type PutOperation,
  type PutResult,
  type Refusal,
} from './operation.ts';
import type { VersionArchive } from './version-archive.ts';
import { AppliedVersion, ArchivedVersion, sizeOf, type Version } from './version.ts';

const BTree = sortedBtree.default;
type Tree = InstanceType<typeof BTree<string, KeyRecord>>;

/** Number of changes per step of physical compaction, each of which may read a run from the disk. */
const COMPACTION_STEP_CHANGES = 8;

const compareKeys = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);

/**
 * A multi-version key-value store. Each transaction that writes gets the next revision, and any revision since the last
 * compaction can be read. It is deterministic, with no clock or I/O of its own.
 */
export class MvccStore implements Disposable {
  readonly leases: LeaseStore;
  readonly #tree: Tree = new BTree<string, KeyRecord>(undefined, compareKeys);
  readonly history = new History();
  #revision = 1;
  #compactRevision = -1;
  #sizeBytes = 0;
  /** The changes of the open transaction. */
  #changes: Version[] = [];
  /** The log entry of the open transaction. */
  #stored: StoredBytes | undefined;
  /** Readers, such as snapshots, in the order of their start. Physical compaction stops at the revision of the first. */
  readonly #pins = new Set<{ readonly compactRevision: number }>();
  readonly archive: VersionArchive | undefined;
  /** The changes collected during a restore, from which `finishRestore` rebuilds the history. */
  #restored: Change[] = [];
  #isDisposed = false;

  /** Without `archive` all versions stay in memory. */
  constructor(leases: LeaseStore, archive?: VersionArchive) {
    this.archive = archive;
    this.leases = leases;
  }

  /** The revision of the last change; 1 for a new store. */
  get revision(): number {
    return this.#revision;
  }

  /** Reads below this revision are rejected; -1 if the store was never compacted. */
  get compactRevision(): number {
    return this.#compactRevision;
  }

  /** The estimated size of all uncompacted versions, including archived ones. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** `sizeBytes` without the large values, which are on disk. */
  get heapBytes(): number {
    return this.#sizeBytes - (this.archive?.savedBytes ?? 0);
  }

  /** Number of keys that have at least one uncompacted version. */
  get keyCount(): number {
    return this.#tree.size;
  }

  /** Changes made by the open transaction, in order. */
  get changes(): readonly Version[] {
    return this.#changes;
  }

  /** The revision that reads see. After a write in the open transaction, that is the next revision. */
  get readRevision(): number {
    return this.#changes.length === 0 ? this.#revision : this.#revision + 1;
  }

  /** Names the log entry that the next transaction's values are views of, so that large ones need not stay in memory. */
  begin(stored: StoredBytes | undefined): void {
    this.#stored = stored;
  }

  /** Commits the open transaction and returns its changes. The revision advances only if there are any. */
  commit(): readonly Version[] {
    const changes = this.#changes;
    this.#stored = undefined;
    if (changes.length === 0) return changes;
    this.#revision++;
    this.#changes = [];
    return changes;
  }

  /** Returns the version of `key` at `revision`, or undefined if the key did not exist then. */
  get(key: string, revision: number): Version | undefined {
    return this.#tree.get(key)?.at(revision);
  }

  /** Returns the version that a history entry refers to, or undefined if it is compacted. */
  versionOf({ key, main, sub }: Change): Version | undefined {
    return this.#tree.get(key)?.writtenAt(main, sub);
  }

  /** Returns the key's version at the revision before `change`, unless the key did not exist or that revision is compacted. */
  previousOf(change: Version): Version | undefined {
    if (change.main - 1 < this.#compactRevision) return undefined;
    return this.get(change.key, change.main - 1);
  }

  /** Calls `visit` with each key that exists in `range` at `revision`, in order, until it returns false. */
  visit(range: KeyRange, revision: number, visit: (version: Version) => boolean | void): void {
    if (range.end === '') {
      const version = this.get(range.key, revision);
      if (version !== undefined) visit(version);
      return;
    }
    this.visitRecords(range.key, range.end, (record) => {
      const version = record.at(revision);
      return version === undefined ? undefined : visit(version);
    });
  }

  /** Like `visit` for the whole range, but yields before each read from the archive. The caller must pin the store to pause there. */
  *visitInSteps(range: KeyRange, revision: number, visit: (version: Version) => void): Generator<undefined, void> {
    const end = range.end === '' ? `${range.key}\0` : range.end;
    for (let key = range.key; ;) {
      let packed: KeyRecord | undefined;
      const visitAt = (record: KeyRecord): void => {
        const version = record.at(revision);
        if (version !== undefined) visit(version);
      };
      this.visitRecords(key, end, (record) => {
        if (record.isPackedAt(revision)) packed = record;
        else visitAt(record);
        return packed === undefined;
      });
      if (packed === undefined) return;
      yield;
      visitAt(packed);
      key = `${packed.key}\0`;
    }
  }

  /** Calls `visit` with each record from `key` up to, not including, `end` until it returns false. */
  visitRecords(key: string, end: string, visit: (record: KeyRecord) => boolean | void): void {
    const tree = this.#tree;
    const high = end === NO_END ? tree.maxKey() : end;
    if (high === undefined || high < key) return;
    tree.forRange(key, high, end === NO_END, (_key, record) => (visit(record) === false ? { break: true } : undefined));
  }

  /** Puts a key as part of the open transaction. */
  put(operation: PutOperation): PutResult | Refusal {
    const { key } = operation;
    const record = this.#tree.get(key);
    const previous = record?.at(this.readRevision);
    if ((operation.ignoreValue || operation.ignoreLease) && previous === undefined) return refuse('keyNotFound');
    const lease = operation.ignoreLease ? (previous?.lease ?? 0n) : operation.lease;
    if (lease !== 0n && !this.leases.has(lease)) return refuse('leaseNotFound');
    const main = this.#revision + 1;
    const version = {
      // Share one key string among all versions, to save memory.
      key: record?.key ?? key,
      main,
      sub: this.#changes.length,
      create: previous?.create ?? main,
      version: (previous?.version ?? 0) + 1,
      lease,
      value: '',
    };
    if (operation.ignoreValue && previous !== undefined) {
      version.value = previous.value;
      const archived = previous instanceof ArchivedVersion ? this.archive?.keepAt(version, previous) : undefined;
      this.#append(record, version, archived);
    } else {
      const archived = this.archive?.keep(version, operation.value, this.#stored);
      if (archived === undefined) version.value = operation.value.toString('latin1');
      this.#append(record, archived === undefined ? version : new AppliedVersion(version, operation.value), archived);
    }
    this.leases.move(key, previous?.lease ?? 0n, lease);
    return { type: 'put', revision: main, previous: operation.prevKv ? previous : undefined };
  }

  /** Deletes a key range as part of the open transaction. */
  deleteRange(operation: DeleteRangeOperation): DeleteRangeResult {
    const doomed: Version[] = [];
    this.visit(operation, this.readRevision, (version) => {
      doomed.push(version);
    });
    for (const version of doomed) this.#delete(version);
    return {
      type: 'deleteRange',
      revision: this.readRevision,
      deleted: doomed.length,
      previous: operation.prevKv ? doomed : [],
    };
  }

  /** Deletes a lease and its attached keys as part of the open transaction. Returns false if the lease does not exist. */
  revokeLease(id: bigint): boolean {
    const lease = this.leases.get(id);
    if (lease === undefined) return false;
    for (const key of [...lease.keys].toSorted()) {
      const version = this.get(key, this.readRevision);
      if (version !== undefined) this.#delete(version);
    }
    this.leases.remove(id);
    return true;
  }

  /** Compacts logically: reads below `revision` are rejected immediately. `compactStep` frees the space later. */
  compact(revision: number): Refusal | undefined {
    if (revision <= this.#compactRevision) return refuse('compacted');
    if (revision > this.#revision) return refuse('futureRevision');
    this.#compactRevision = revision;
    return undefined;
  }

  /** Runs one step of physical compaction, over at most COMPACTION_STEP_CHANGES changes. Returns whether it can go on. */
  compactStep(): boolean {
    const revision = this.#prunableRevision;
    // Only a later put or delete makes a version obsolete, so the history names every key that needs pruning.
    for (let i = 0; i < COMPACTION_STEP_CHANGES; i++) {
      const oldest = this.history.oldestBefore(revision);
      if (oldest === undefined) return false;
      this.history.dropOldest();
      this.#prune(oldest.key, revision);
    }
    return true;
  }

  /** Prunes the keys changed at the compacted revision itself; their changes stay in the history. */
  pruneAtCompactRevision(): void {
    const revision = this.#prunableRevision;
    for (const change of this.history.from(revision)) {
      if (change.main !== revision) break;
      this.#prune(change.key, revision);
    }
  }

  get #prunableRevision(): number {
    const [oldest] = this.#pins;
    return oldest?.compactRevision ?? this.#compactRevision;
  }

  /** True while a reader holds up physical compaction. */
  get pinned(): boolean {
    return this.#prunableRevision < this.#compactRevision;
  }

  /** Keeps the versions that are readable now until the returned function is called. Earlier compactions still complete. */
  pin(): () => void {
    const pin = { compactRevision: this.#compactRevision };
    this.#pins.add(pin);
    return () => {
      this.#pins.delete(pin);
      if (this.#isDisposed) this[Symbol.dispose]();
    };
  }

  /** Closes the archive once no pinned reader needs it. */
  [Symbol.dispose](): void {
    this.#isDisposed = true;
    if (this.#pins.size === 0) this.archive?.[Symbol.dispose]();
  }

  /** Loads one key's versions from a snapshot, in which they start at `places`. `finishRestore` adds them to the history. */
  restoreRecord(key: string, versions: readonly Version[], places?: readonly Place[]): void {
    let record: KeyRecord | undefined;
    for (const [i, version] of versions.entries()) {
      record = this.#keep(record, version, places?.[i]);
      this.#restored.push({ key, main: version.main, sub: version.sub });
    }
  }

  /** Completes a restore: sets the revisions and rebuilds the history from the loaded versions. */
  finishRestore(revision: number, compactRevision: number): void {
    this.#revision = revision;
    this.#compactRevision = compactRevision;
    const changes = this.#restored.filter(({ main }) => main >= compactRevision);
    this.#restored = [];
    changes.sort((a, b) => a.main - b.main || a.sub - b.sub);
    for (const change of changes) this.history.push(change);
  }

  #delete(version: Version): void {
    this.#append(this.#tree.get(version.key), {
      key: version.key,
      main: this.#revision + 1,
      sub: this.#changes.length,
      create: 0,
      version: 0,
      lease: 0n,
      value: '',
    });
    this.leases.move(version.key, version.lease, 0n);
  }

  #append(record: KeyRecord | undefined, version: Version, archived?: Version): void {
    this.#keep(record, archived ?? version);
    this.#changes.push(version);
    this.history.push(version);
  }

  #keep(record: KeyRecord | undefined, version: Version, place?: Place): KeyRecord {
    this.#sizeBytes += sizeOf(version);
    if (record !== undefined) {
      record.push(version, place);
      return record;
    }
    const created = new KeyRecord(version, this.archive);
    this.#tree.set(version.key, created);
    return created;
  }

  #prune(key: string, revision: number): void {
    const record = this.#tree.get(key);
    if (record === undefined) return;
    this.#sizeBytes -= record.prune(revision);
    if (record.isEmpty) this.#tree.delete(key);
  }
}
