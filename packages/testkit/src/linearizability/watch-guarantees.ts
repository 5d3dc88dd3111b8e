import { inRange, type KvEvent, type KvRecord } from './kv-history.ts';
import type { RevisionLog } from './revision-log.ts';

/** The parameters of one watch request. */
export interface WatchRequestRecord {
  readonly key: string;
  readonly rangeEnd?: string;
  /** 0 starts the watch after the revision of its `created` response. */
  readonly startRevision: number;
  readonly prevKv: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  readonly fragment: boolean;
}

export interface WatchEventRecord extends KvEvent {
  readonly prevKv?: KvRecord | undefined;
}

export interface WatchResponseRecord {
  readonly revision: number;
  readonly kind: 'created' | 'events' | 'progress' | 'canceled';
  readonly events: readonly WatchEventRecord[];
  /** More fragments of this response follow. */
  readonly fragment: boolean;
  /** In a `canceled` response, nonzero if the watch's revision was compacted. */
  readonly compactRevision: number;
}

/** One watch on one stream. It ends when the stream closes or the watch is canceled. */
export interface WatchRecord {
  /** Watches with the same name form a chain: each resumes after the last event that the previous one received. */
  readonly name: string;
  readonly request: WatchRequestRecord;
  readonly responses: readonly WatchResponseRecord[];
}

export interface WatchCheckOptions {
  /** The highest compaction revision requested. Older events and previous values may be missing. Default 0. */
  readonly compactRevision?: number;
  /** If set, the last watch of each name must have received all events up to this revision. */
  readonly completeTo?: number;
}

/** The maximum number of problems to report. */
const PROBLEMS_MAX = 20;

/**
 * Checks each watch against the revision log for etcd's watch guarantees. Ordered, unique and atomic: a revision's events arrive
 * once, in order and together. Reliable: no event is skipped. Resumable: no event is lost between a watch and its successor.
 * Bookmarkable: a progress notification follows all events up to its revision, including filtered ones.
 * @returns one line per violation
 */
export function checkWatchGuarantees(
  watches: readonly WatchRecord[],
  log: RevisionLog,
  options: WatchCheckOptions = {},
): string[] {
  const problems: string[] = [];
  const nextOf = new Map<string, number>();
  for (const watch of watches) {
    const tell = (text: string): void => {
      if (problems.length < PROBLEMS_MAX) problems.push(`${watch.name} from ${watch.request.startRevision}: ${text}`);
    };
    const next = nextOf.get(watch.name);
    const { startRevision } = watch.request;
    if (next !== undefined && (startRevision === 0 || startRevision > next))
      tell(`resumable: the previous watch received only the events before ${next}`);
    const came = new WatchCheck(watch, log, options, tell).run();
    nextOf.set(watch.name, Math.max(next ?? 0, came));
  }
  if (options.completeTo !== undefined)
    for (const [name, next] of nextOf)
      if (next <= options.completeTo) {
        const watch = watches.findLast((each) => each.name === name);
        const missed = watch === undefined ? [] : matching(watch.request, log, next, options.completeTo);
        const [first] = missed;
        if (first !== undefined)
          problems.push(
            `${name}: reliable: ${missed.length} events after ${next - 1} were never delivered, starting with ${text(first)}`,
          );
      }
  return problems;
}

class WatchCheck {
  readonly #watch: WatchRecord;
  readonly #log: RevisionLog;
  readonly #options: WatchCheckOptions;
  readonly #tell: (problem: string) => void;
  /** All events before this revision have been delivered. */
  #next: number;
  /** Events buffered from fragments, until the final fragment arrives. */
  #parts: WatchEventRecord[] = [];

  constructor(watch: WatchRecord, log: RevisionLog, options: WatchCheckOptions, tell: (problem: string) => void) {
    this.#watch = watch;
    this.#log = log;
    this.#options = options;
    this.#tell = tell;
    this.#next = watch.request.startRevision;
  }

  /** @returns the lowest revision whose events may not all have been delivered */
  run(): number {
    for (const response of this.#watch.responses) {
      if (this.#parts.length > 0 && response.kind !== 'events') this.#tell('atomic: fragments were left unfinished');
      switch (response.kind) {
        case 'created':
          if (this.#next === 0) this.#next = response.revision + 1;
          break;
        case 'events':
          this.#events(response);
          break;
        case 'progress':
          this.#progress(response.revision);
          break;
        case 'canceled':
          this.#canceled(response.compactRevision);
      }
    }
    return this.#next;
  }

  /** Checks a cancellation. Events that were compacted before delivery are no longer expected. */
  #canceled(compactRevision: number): void {
    if (compactRevision === 0) return;
    if (compactRevision <= this.#next || compactRevision > (this.#options.compactRevision ?? 0))
      this.#tell(`canceled as compacted at ${compactRevision}, after all events before ${this.#next} were delivered`);
    this.#next = Math.max(this.#next, compactRevision);
  }

  #progress(revision: number): void {
    if (revision < this.#next) return;
    const [missed] = matching(this.#watch.request, this.#log, this.#next, revision);
    if (missed !== undefined) this.#tell(`bookmarkable: progress at ${revision} before ${text(missed)}`);
    this.#next = revision + 1;
  }

  #events({ events, fragment, revision }: WatchResponseRecord): void {
    const { request } = this.#watch;
    if (fragment && !request.fragment) this.#tell('atomic: unrequested fragment');
    const all = [...this.#parts, ...events];
    this.#parts = [];
    if (fragment) {
      // Buffer the events, because the last revision may continue in the next fragment.
      this.#parts = all;
      return;
    }
    if (all.length === 0) return;
    const last = all.at(-1)?.kv.modRevision ?? 0;
    const first = all[0]?.kv.modRevision ?? 0;
    if (all.some((each, i) => each.kv.modRevision < (all[i - 1]?.kv.modRevision ?? 0)))
      this.#tell('ordered: revisions decrease');
    if (first < this.#next)
      this.#tell(
        `unique: ${text(all[0])} again, or before the start, after all events before ${this.#next} were delivered`,
      );
    if (last > revision) this.#tell(`an event of ${last} in a response of revision ${revision}`);
    const expected = matching(request, this.#log, this.#next, last).map(text);
    const actual = all.filter((each) => each.kv.modRevision >= this.#next).map(text);
    if (expected.join() !== actual.join()) this.#tellDifference(expected, actual);
    for (const event of all) this.#checkPrevKv(event);
    this.#next = Math.max(this.#next, last + 1);
  }

  #tellDifference(expected: readonly string[], actual: readonly string[]): void {
    const there = new Set(actual);
    const missed = expected.find((each) => !there.has(each));
    if (new Set(actual).size < actual.length) this.#tell('unique: duplicate event');
    else if (missed !== undefined) this.#tell(`reliable or atomic: ${missed} is missing`);
    else if (actual.length > expected.length) {
      const wanted = new Set(expected);
      this.#tell(`unexpected event ${actual.find((each) => !wanted.has(each))}`);
    } else this.#tell(`ordered: ${actual.join()} instead of ${expected.join()}`);
  }

  #checkPrevKv(event: WatchEventRecord): void {
    const { prevKv, kv } = event;
    if (!this.#watch.request.prevKv) {
      if (prevKv !== undefined) this.#tell(`previous value of ${text(event)} was not requested`);
      return;
    }
    const before = this.#log.get(kv.key, kv.modRevision - 1);
    if (prevKv === undefined) {
      // The previous value may have been compacted.
      if (before !== undefined && kv.modRevision > (this.#options.compactRevision ?? 0))
        this.#tell(`no previous value of ${text(event)}`);
    } else if (JSON.stringify(prevKv) !== JSON.stringify(before))
      this.#tell(`previous value of ${text(event)} was ${JSON.stringify(before)}, not ${JSON.stringify(prevKv)}`);
  }
}

function matching(request: WatchRequestRecord, log: RevisionLog, from: number, to: number): KvEvent[] {
  const found: KvEvent[] = [];
  for (const [revision, events] of log.entries(from)) {
    if (revision > to) break;
    for (const event of events)
      if (inRange(event.kv.key, request) && !(event.type === 'PUT' ? request.noPut : request.noDelete))
        found.push(event);
  }
  return found;
}

function text(event: KvEvent | undefined): string {
  if (event === undefined) return 'nothing';
  const { kv, type } = event;
  return type === 'PUT'
    ? `PUT ${kv.key}=${kv.value}@${kv.createRevision}/${kv.modRevision}/${kv.version}/${kv.lease}`
    : `DELETE ${kv.key}@${kv.modRevision}`;
}
