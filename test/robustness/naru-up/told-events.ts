/** A watch event that a watcher received. */
export interface ToldEvent {
  readonly revision: number;
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED';
  /** `namespace/name`. */
  readonly key: string;
}

/** The events that a watcher received since its last list or the last check. */
export interface Telling {
  readonly watcher: string;
  /** The keys that existed at the start. */
  readonly initial: ReadonlySet<string>;
  /** All events after `from` and up to `to` must be present. */
  readonly from: number;
  readonly to: number;
  readonly events: readonly ToldEvent[];
}

/** An acknowledged write. */
export interface AnsweredWrite {
  readonly key: string;
  readonly revision: number;
}

const describe = ({ revision, type, key }: ToldEvent): string => `${type} ${key} at ${revision}`;

/** Checks that events arrive once, in order, and consistent with the previous state. */
function checkOrder({ watcher, initial, from, events }: Telling): string[] {
  const problems: string[] = [];
  const there = new Set(initial);
  let last = from;
  for (const event of events) {
    if (event.revision <= last) problems.push(`${watcher} was told ${describe(event)} after revision ${last}`);
    last = Math.max(last, event.revision);
    if ((event.type === 'ADDED') === there.has(event.key))
      problems.push(`${watcher} was told ${describe(event)}, which ${there.has(event.key) ? 'was' : 'was not'} there`);
    if (event.type === 'DELETED') there.delete(event.key);
    else there.add(event.key);
  }
  return problems;
}

/**
 * Checks the events of several watchers of one resource: none is duplicated, and none is missing that another watcher received or whose
 * write was acknowledged.
 */
export function checkTellings(tellings: readonly Telling[], writes: readonly AnsweredWrite[] = []): string[] {
  const problems = tellings.flatMap(checkOrder);
  const all = new Map<number, ToldEvent>();
  for (const { watcher, events } of tellings)
    for (const event of events) {
      const other = all.get(event.revision);
      if (other === undefined) all.set(event.revision, event);
      else if (other.key !== event.key || other.type !== event.type)
        problems.push(`${watcher} was told ${describe(event)}, another ${describe(other)}`);
    }
  for (const { watcher, from, to, events } of tellings) {
    const told = new Set(events.map(({ revision }) => revision));
    for (const event of all.values())
      if (event.revision > from && event.revision <= to && !told.has(event.revision))
        problems.push(`${watcher} missed ${describe(event)}`);
  }
  const from = Math.min(...tellings.map((each) => each.from));
  for (const { key, revision } of writes)
    if (revision > from && all.get(revision)?.key !== key)
      problems.push(`no watcher received the acknowledged write of ${key} at ${revision}`);
  return problems;
}
