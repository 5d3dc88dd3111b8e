import type { WatchFilter } from '@naru/etcd';
import { contains, type KeyRange } from '../mvcc/operation.ts';
import type { MvccStore } from '../mvcc/store.ts';
import { valueLength, type Version } from '../mvcc/version.ts';
import { RangeIndex } from './range-index.ts';
import { ReadBudget } from './read-budget.ts';

/** Number of changes that a lagging watcher scans per catch-up step. */
const CATCH_UP_CHANGES = 2000;
/** Target size of a catch-up response. It ends at the first revision boundary after this size. */
const CATCH_UP_BYTES = 1024 * 1024;
/** A batch up to this size may be held in memory. The values of a larger one are read as the client receives them. */
export const BATCH_BYTES_MAX = 4 * 1024 * 1024;

/** Events shared by all watchers of a group. `cache` holds their encoded forms, so that each is encoded only once. */
export interface EventBatch {
  /** All events up to this revision are in this batch or were sent before. */
  readonly revision: number;
  readonly events: readonly HubEvent[];
  readonly cache: Map<string, unknown>;
}

/** The versions may be archived, so reading their values in a later turn can fail after a compaction or a restore. */
export interface HubEvent {
  readonly change: Version;
  /** The key's previous version, if the watcher set `prevKv` and that version exists and is not compacted. */
  readonly previous: Version | undefined;
}

/** Receives a stream's responses. Its methods must not throw or block. */
export interface WatchSink {
  /** False while the send buffer is full. Events are then held back, but responses to requests are still sent. */
  readonly writable: boolean;
  events(watchId: number, batch: EventBatch): void;
  compacted(watchId: number, compactRevision: number): void;
  /** Sends a progress notification: all events up to `revision` were sent. A `watchId` of -1 covers the whole stream. */
  progress(watchId: number, revision: number): void;
}

export interface WatchOptions {
  readonly range: KeyRange;
  /** The first revision to send; 0 starts after the current revision. */
  readonly startRevision: number;
  readonly filters: readonly WatchFilter[];
  readonly prevKv: boolean;
  readonly progressNotify: boolean;
}

interface Watcher {
  readonly id: number;
  readonly stream: WatchStreamState;
  readonly options: WatchOptions;
  /** The next revision to send. All matching events before it were sent. */
  next: number;
  /** The watcher's group while it is synced; undefined while it lags. */
  group: Group | undefined;
  /** Whether events were sent since the last progress notification interval. */
  active: boolean;
}

/** Synced watchers with the same range, filters and `prevKv`, which receive identical events. */
interface Group {
  readonly key: string;
  readonly options: WatchOptions;
  readonly watchers: Set<Watcher>;
  pending: HubEvent[];
}

/** The groups of one range, keyed by their filters and `prevKv`. */
type RangeGroups = Map<string, Group>;

/** The watchers and sink of one client stream. */
export class WatchStreamState {
  readonly sink: WatchSink;
  readonly watchers = new Map<number, Watcher>();
  /** Watchers that are catching up from the history, like etcd's unsynced watchers. */
  readonly lagging = new Set<Watcher>();
  progressRequested = false;
  nextId = 0;
  /** The sink's own work for the stream's next step. */
  deferred: (() => void) | undefined;

  constructor(sink: WatchSink) {
    this.sink = sink;
  }
}

/**
 * Dispatches changes to watchers. A watcher is synced if it is up to date and its client keeps reading. Each applied change is
 * matched against the range index, encoded once and sent to synced watchers immediately. The others lag: they catch up from the
 * store's history in bounded steps and buffer no events, so a slow client costs only its socket buffer. A lagging watcher whose
 * next revision is compacted is canceled with the compact revision.
 *
 * Each watcher receives every matching event exactly once, in revision order, with all events of a revision in one response.
 */
export class WatchHub {
  /** Shared with the sinks, which read the events' values. */
  readonly reads: ReadBudget;
  readonly #index = new RangeIndex<RangeGroups>();
  readonly #streams = new Set<WatchStreamState>();
  /** Streams that are queued for a step, because they have lagging watchers or deferred work. */
  readonly #backlog = new Set<WatchStreamState>();
  /** Streams whose progress request is deferred until the store reaches their watchers' start revisions. */
  readonly #early = new Set<WatchStreamState>();
  readonly #schedule: (step: () => void) => void;
  #scheduled = false;
  #store: MvccStore;

  /** `schedule` must run its callback asynchronously, after pending I/O. `now` is a monotonic clock in milliseconds. */
  constructor(store: MvccStore, schedule: (step: () => void) => void, now: () => number = () => 0) {
    this.reads = new ReadBudget(now);
    this.#store = store;
    this.#schedule = schedule;
  }

  get watcherCount(): number {
    let count = 0;
    for (const stream of this.#streams) count += stream.watchers.size;
    return count;
  }

  get laggingCount(): number {
    let count = 0;
    for (const stream of this.#streams) count += stream.lagging.size;
    return count;
  }

  get streamCount(): number {
    return this.#streams.size;
  }

  open(sink: WatchSink): WatchStreamState {
    const stream = new WatchStreamState(sink);
    this.#streams.add(stream);
    return stream;
  }

  /** Removes a stream and its watchers. Its sink is not called again. */
  close(stream: WatchStreamState): void {
    for (const watcher of stream.watchers.values()) this.#leaveGroup(watcher);
    stream.watchers.clear();
    stream.lagging.clear();
    stream.progressRequested = false;
    this.#streams.delete(stream);
    this.#backlog.delete(stream);
    this.#early.delete(stream);
  }

  /**
   * Adds a watcher and returns its ID, or undefined if `watchId` is in use. 0 allocates an ID. No event is sent synchronously.
   */
  create(stream: WatchStreamState, watchId: number, options: WatchOptions): number | undefined {
    let id = watchId;
    if (id === 0) {
      while (stream.watchers.has(stream.nextId)) stream.nextId++;
      id = stream.nextId++;
    } else if (stream.watchers.has(id)) return undefined;
    const next = options.startRevision > 0 ? options.startRevision : this.#store.revision + 1;
    const watcher: Watcher = { id, stream, options, next, group: undefined, active: false };
    stream.watchers.set(id, watcher);
    if (next > this.#store.revision) this.#joinGroup(watcher);
    else this.#lag(watcher);
    return id;
  }

  /** Removes a watcher. Returns false if it does not exist. */
  cancel(stream: WatchStreamState, watchId: number): boolean {
    const watcher = stream.watchers.get(watchId);
    if (watcher === undefined) return false;
    this.#remove(watcher);
    this.#answerProgress(stream);
    return true;
  }

  /**
   * Sends a progress notification once all of the stream's watchers are synced and the store has reached their start revisions.
   * Otherwise a lagging member would report a revision older than one that the client has already seen.
   */
  requestProgress(stream: WatchStreamState): void {
    stream.progressRequested = true;
    this.#answerProgress(stream);
  }

  /** Sends a progress notification to each synced `progressNotify` watcher that got no events since the last call. */
  notifyProgress(): void {
    const { revision } = this.#store;
    for (const stream of this.#streams)
      for (const watcher of stream.watchers.values()) {
        const isDue = watcher.options.progressNotify && !watcher.active && revision >= watcher.options.startRevision;
        if (isDue && watcher.group !== undefined && stream.sink.writable) stream.sink.progress(watcher.id, revision);
        watcher.active = false;
      }
  }

  /** Dispatches the changes of one or more newly applied revisions to the synced watchers. */
  changed(changes: readonly Version[]): void {
    this.reads.renew();
    const touched = new Set<Group>();
    for (const change of this.#retainable(changes))
      this.#index.match(change.key, (groups) => {
        for (const group of groups.values()) {
          const event = this.#eventFor(group.options, change);
          if (event === undefined) continue;
          group.pending.push(event);
          touched.add(group);
        }
      });
    for (const group of touched) {
      const events = group.pending;
      group.pending = [];
      this.#deliver(group, events);
    }
    for (const stream of this.#early) this.#answerProgress(stream);
  }

  /** Resumes catch-up for a stream whose send buffer has drained. */
  drained(stream: WatchStreamState): void {
    if (stream.lagging.size === 0) this.#answerProgress(stream);
    else this.#addBacklog(stream);
  }

  /** Runs `work` in the stream's next step. One stream steps per turn, so that many large responses do not block the event loop. */
  defer(stream: WatchStreamState, work: () => void): void {
    stream.deferred = work;
    this.#addBacklog(stream);
  }

  /** Switches to a store restored from a snapshot. Each watcher resumes from its position in the new store's history. */
  restored(store: MvccStore): void {
    const sentUpTo = this.#store.revision;
    this.#store = store;
    for (const stream of this.#streams)
      for (const watcher of stream.watchers.values()) {
        if (watcher.group === undefined) continue;
        // A synced watcher has seen all of the old store, even if its last event was long ago.
        watcher.next = Math.max(watcher.next, sentUpTo + 1);
        if (watcher.next > store.revision) continue;
        this.#leaveGroup(watcher);
        this.#lag(watcher);
      }
    for (const stream of this.#early) this.#answerProgress(stream);
  }

  /** New versions carry their values. A slow client must not keep a large batch of those in memory, so it gets the stored form. */
  #retainable(changes: readonly Version[]): readonly Version[] {
    let bytes = 0;
    for (const change of changes) bytes += valueLength(change);
    return bytes <= BATCH_BYTES_MAX ? changes : changes.map((change) => this.#store.versionOf(change) ?? change);
  }

  #eventFor(options: WatchOptions, change: Version): HubEvent | undefined {
    for (const filter of options.filters)
      if (filter === (change.version === 0 ? 'NODELETE' : 'NOPUT')) return undefined;
    return { change, previous: options.prevKv ? this.#store.previousOf(change) : undefined };
  }

  #deliver(group: Group, events: readonly HubEvent[]): void {
    const { revision } = this.#store;
    const batch: EventBatch = { revision, events, cache: new Map() };
    const first = events[0]?.change.main ?? 0;
    const last = events.at(-1)?.change.main ?? 0;
    for (const watcher of group.watchers) {
      if (last < watcher.next) continue;
      if (!watcher.stream.sink.writable) {
        // The sink is full, so the watcher lags. It will catch up from the history, starting with the first of these events.
        watcher.next = Math.max(watcher.next, first);
        this.#leaveGroup(watcher);
        this.#lag(watcher);
        continue;
      }
      const own =
        first >= watcher.next
          ? batch
          : { revision, events: events.filter((each) => each.change.main >= watcher.next), cache: new Map() };
      watcher.next = revision + 1;
      watcher.active = true;
      watcher.stream.sink.events(watcher.id, own);
    }
  }

  #lag(watcher: Watcher): void {
    watcher.stream.lagging.add(watcher);
    if (watcher.stream.sink.writable) this.#addBacklog(watcher.stream);
  }

  #addBacklog(stream: WatchStreamState): void {
    this.#backlog.add(stream);
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.#schedule(() => {
      this.#scheduled = false;
      this.#step();
    });
  }

  /** Runs a stream's deferred work, and one bounded catch-up step for one of its watchers. Streams are served round-robin. */
  #step(): void {
    const [stream] = this.#backlog;
    if (stream === undefined) return;
    this.#backlog.delete(stream);
    this.reads.renew();
    const { deferred } = stream;
    stream.deferred = undefined;
    deferred?.();
    const [watcher] = stream.lagging;
    if (watcher !== undefined && stream.sink.writable) this.#catchUp(watcher);
    if (stream.lagging.size > 0 && stream.sink.writable) this.#backlog.add(stream);
    this.#answerProgress(stream);
    const [next] = this.#backlog;
    if (next !== undefined) this.#addBacklog(next);
  }

  #catchUp(watcher: Watcher): void {
    const store = this.#store;
    const { stream, options } = watcher;
    // If the watcher still lags afterward, it is re-added at the end, behind the stream's other watchers.
    stream.lagging.delete(watcher);
    if (watcher.next < store.compactRevision) {
      stream.watchers.delete(watcher.id);
      stream.sink.compacted(watcher.id, store.compactRevision);
      return;
    }
    const events: HubEvent[] = [];
    let looked = 0;
    let bytes = 0;
    let upTo = store.revision;
    let previousMain = 0;
    for (const change of store.history.from(watcher.next)) {
      // Stop only at a revision boundary, so that a revision's events stay in one response.
      const isFull = looked >= CATCH_UP_CHANGES || bytes >= CATCH_UP_BYTES || (looked > 0 && this.reads.isSpent);
      if (change.main !== previousMain && isFull) {
        upTo = previousMain;
        break;
      }
      previousMain = change.main;
      looked++;
      if (!contains(options.range, change.key)) continue;
      // Small versions that were superseded are in runs on the disk.
      const event = this.reads.charge(() => {
        const version = store.versionOf(change);
        return version === undefined ? undefined : this.#eventFor(options, version);
      });
      if (event === undefined) continue;
      events.push(event);
      bytes +=
        change.key.length +
        valueLength(event.change) +
        (event.previous === undefined ? 0 : valueLength(event.previous));
    }
    watcher.next = Math.max(watcher.next, upTo + 1);
    if (events.length > 0) {
      watcher.active = true;
      stream.sink.events(watcher.id, { revision: upTo, events, cache: new Map() });
    }
    // The sink cancels a watcher whose events it cannot send.
    if (stream.watchers.get(watcher.id) !== watcher) return;
    if (watcher.next > store.revision) this.#joinGroup(watcher);
    else stream.lagging.add(watcher);
  }

  #answerProgress(stream: WatchStreamState): void {
    if (!stream.progressRequested || stream.lagging.size > 0) return;
    const { revision } = this.#store;
    for (const { options } of stream.watchers.values())
      if (revision < options.startRevision) {
        this.#early.add(stream);
        return;
      }
    this.#early.delete(stream);
    stream.progressRequested = false;
    stream.sink.progress(-1, revision);
  }

  #remove(watcher: Watcher): void {
    this.#leaveGroup(watcher);
    watcher.stream.lagging.delete(watcher);
    watcher.stream.watchers.delete(watcher.id);
  }

  #joinGroup(watcher: Watcher): void {
    const { options } = watcher;
    const groupKey = `${options.prevKv ? 'p' : ''}${options.filters.join()}`;
    let groups = this.#index.get(options.range);
    if (groups === undefined) this.#index.set(options.range, (groups = new Map()));
    let group = groups.get(groupKey);
    if (group === undefined)
      groups.set(groupKey, (group = { key: groupKey, options, watchers: new Set(), pending: [] }));
    group.watchers.add(watcher);
    watcher.group = group;
  }

  #leaveGroup(watcher: Watcher): void {
    const { group } = watcher;
    if (group === undefined) return;
    watcher.group = undefined;
    group.watchers.delete(watcher);
    if (group.watchers.size > 0) return;
    const groups = this.#index.get(group.options.range);
    groups?.delete(group.key);
    if (groups?.size === 0) this.#index.delete(group.options.range);
  }
}
