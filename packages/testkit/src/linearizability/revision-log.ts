import { firstIndex } from '@naru/component/order';
import { inRange, type KvEvent, type KvRecord } from './kv-history.ts';

/** An empty store is at revision 1. */
const FIRST_REVISION = 2;

/** The complete history of a store: the events of every revision, without gaps. */
export class RevisionLog {
  readonly #events = new Map<number, readonly KvEvent[]>();
  /** All versions of each key, in order. A tombstone has version 0. */
  readonly #versions = new Map<string, KvRecord[]>();
  #lastRevision = FIRST_REVISION - 1;

  get lastRevision(): number {
    return this.#lastRevision;
  }

  /**
   * Appends the events of the next revision.
   * @throws Error if a revision is skipped, or a key's version or create revision is inconsistent with its history
   */
  append(revision: number, events: readonly KvEvent[]): void {
    if (revision !== this.#lastRevision + 1) throw new Error(`revision ${revision} follows ${this.#lastRevision}`);
    if (events.length === 0) throw new Error(`revision ${revision} has no events`);
    this.#lastRevision = revision;
    this.#events.set(revision, events);
    for (const event of events) this.#add(revision, event);
  }

  #add(revision: number, { type, kv }: KvEvent): void {
    const versions = this.#versions.get(kv.key) ?? [];
    this.#versions.set(kv.key, versions);
    const last = versions.at(-1);
    const before = last === undefined || last.version === 0 ? undefined : last;
    const wrong = (reason: string): Error => new Error(`revision ${revision}, key ${kv.key}: ${reason}`);
    if (kv.modRevision !== revision) throw wrong(`mod revision ${kv.modRevision}`);
    if (last?.modRevision === revision) throw wrong('changed twice');
    if (type === 'DELETE') {
      if (before === undefined) throw wrong('deleted, but it did not exist');
      versions.push({ ...kv, value: '', createRevision: 0, version: 0, lease: '' });
      return;
    }
    const createRevision = before?.createRevision ?? revision;
    const version = (before?.version ?? 0) + 1;
    if (kv.createRevision !== createRevision || kv.version !== version)
      throw wrong(`created ${kv.createRevision}, version ${kv.version}; expected ${createRevision}, ${version}`);
    versions.push(kv);
  }

  eventsAt(revision: number): readonly KvEvent[] {
    return this.#events.get(revision) ?? [];
  }

  /** All revisions with their events, in order. */
  *entries(from = FIRST_REVISION): Generator<readonly [number, readonly KvEvent[]]> {
    for (let revision = Math.max(from, FIRST_REVISION); revision <= this.#lastRevision; revision++)
      yield [revision, this.eventsAt(revision)];
  }

  /** The key's value at a revision; undefined if it did not exist then. */
  get(key: string, revision: number): KvRecord | undefined {
    const versions = this.#versions.get(key) ?? [];
    const found = versions[firstIndex(0, versions.length, (i) => (versions[i]?.modRevision ?? 0) > revision) - 1];
    return found === undefined || found.version === 0 ? undefined : found;
  }

  range(range: { readonly key: string; readonly rangeEnd?: string | undefined }, revision: number): KvRecord[] {
    const keys =
      range.rangeEnd === undefined ? [range.key] : [...this.#versions.keys()].filter((key) => inRange(key, range));
    return keys.toSorted((a, b) => (a < b ? -1 : 1)).flatMap((key) => this.get(key, revision) ?? []);
  }
}

/**
 * Builds the log from the events that watchers of the whole key space received. Reports a problem for a revision that no watcher
 * received, or that two watchers received differently.
 */
export function mergeRevisionLog(
  tellings: Iterable<readonly [number, readonly KvEvent[]]>,
  options: { readonly lastRevision: number },
): { readonly log: RevisionLog; readonly problems: readonly string[] } {
  const problems: string[] = [];
  const byRevision = new Map<number, readonly KvEvent[]>();
  for (const [revision, events] of tellings) {
    const other = byRevision.get(revision);
    if (other === undefined || other.length < events.length) byRevision.set(revision, events);
    if (other !== undefined && JSON.stringify(other) !== JSON.stringify(events))
      problems.push(`revision ${revision} was reported as ${JSON.stringify(other)} and as ${JSON.stringify(events)}`);
  }
  const log = new RevisionLog();
  try {
    for (let revision = FIRST_REVISION; revision <= options.lastRevision; revision++) {
      const events = byRevision.get(revision);
      if (events === undefined) throw new Error(`no watcher received revision ${revision}`);
      log.append(revision, events);
    }
  } catch (error) {
    problems.push(error instanceof Error ? error.message : String(error));
  }
  return { log, problems };
}
