/** Chooses the reads that `fail-read` is tried at. An operator that ignores the error does damage only if the answer mattered. */
import type { Call } from '../faults/fault.ts';

/** A list may grow by one object at a time. Only this many of its first sets of objects are tried, and its last. */
const EARLY_SETS_MAX = 3;

/**
 * For each set of objects that a request has returned, the first read of their first version and of their last.
 * @param reads the repetitions of one request, between which the operator has changed nothing
 */
export function distinctReads(reads: readonly Call[]): readonly Call[] {
  return [...Map.groupBy(reads, ({ outcome, answer }) => `${outcome} ${answer?.objects}`).values()]
    .filter((_, index, { length }) => index < EARLY_SETS_MAX || index === length - 1)
    .flatMap((set) => {
      const latest = set.findIndex(({ answer }) => answer?.revision === set.at(-1)?.answer?.revision);
      return set.filter((_, index) => index === 0 || index === latest);
    });
}

/** The lists that fill the operator's caches at its start: for each watch, the last one before it with the same scope. */
export function informerLists(calls: readonly Call[]): ReadonlySet<Call> {
  const latest = new Map<string, Call>();
  const lists = new Set<Call>();
  for (const call of calls) {
    const key = `${call.kind} ${call.scope}`;
    if (call.verb === 'list' && call.step === 0) latest.set(key, call);
    const list = call.verb === 'watch' ? latest.get(key) : undefined;
    if (list !== undefined) lists.add(list);
  }
  return lists;
}
