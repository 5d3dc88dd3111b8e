/** Finds out whether the operator has noticed the scenario. If it has not, the trials prove nothing. */
import type { Stored } from '@naru/api';
import { isIncidental, isRead, isWrite, watchedNamespaces, type Call } from '../faults/fault.ts';
import type { State } from './comparison.ts';

type Changes = Pick<State, 'changed' | 'deleted'>;

/** The objects that have been written or deleted between two states. */
export function changesBetween(before: Changes | undefined, after: Changes | undefined): Stored[] {
  if (before === undefined || after === undefined) return [];
  const written = [...after.changed].flatMap(([key, each]) =>
    each === undefined || each === before.changed.get(key) ? [] : each.object,
  );
  return [...written, ...after.deleted.slice(before.deleted.length)];
}

const concerns = ({ kind, name, namespace = '' }: Call, object: Stored): boolean =>
  kind === object.kind &&
  ['', object.metadata.name].includes(name) &&
  ['', object.metadata.namespace].includes(namespace);

/**
 * Receiving an event is no reaction: the object may be of another class or shard. A scenario without changes tests only the
 * operator's start, which is a test only if that changes something.
 */
export function hasMissed(calls: readonly Call[], changes: readonly Stored[]): boolean {
  if (changes.length === 0) return calls.every(({ effect, kind }) => effect === undefined || isIncidental(kind));
  const later = calls.filter((each) => each.step > 0 && (isRead(each) || isWrite(each)) && !isIncidental(each.kind));
  return !later.some((call) => changes.some((each) => concerns(call, each)));
}

/** Names an object that the operator would have seen in another namespace, if there is one. */
export function namespaceWarnings(calls: readonly Call[], changes: readonly Stored[]): string[] {
  const watched = watchedNamespaces(calls);
  if (watched === undefined) return [];
  const kinds = new Set(calls.flatMap(({ verb, kind }) => (verb === 'watch' ? kind : [])));
  return changes
    .filter(({ kind, metadata: { namespace } }) => kinds.has(kind) && namespace && !watched.includes(namespace))
    .slice(0, 1)
    .map(
      ({ kind, metadata }) =>
        `${kind}/${metadata.name} is in the namespace ${metadata.namespace}, but the operator watches only ${watched.join(', ')}`,
    );
}
