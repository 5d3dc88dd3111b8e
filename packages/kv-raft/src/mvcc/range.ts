import { ascending } from '@naru/component/order';
import { refuse, type RangeOperation, type RangeResult, type Refusal } from './operation.ts';
import type { MvccStore } from './store.ts';
import { ArchivedVersion, valueLength, type Version } from './version.ts';

/** Executes a range read as etcd does: `count` ignores the limit and filters, and sorting precedes the limit. */
export function executeRange(store: MvccStore, operation: RangeOperation): RangeResult | Refusal {
  const steps = rangeSteps(store, operation);
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/**
 * Like `executeRange`, but yields before each read from the archive, which only an old revision or sorting by value needs. The
 * caller must pin the store to pause there.
 */
export function* rangeSteps(store: MvccStore, operation: RangeOperation): Generator<undefined, RangeResult | Refusal> {
  const current = store.readRevision;
  if (operation.revision > current) return refuse('futureRevision');
  const revision = operation.revision <= 0 ? current : operation.revision;
  if (revision < store.compactRevision) return refuse('compacted');

  const { limit } = operation;
  const filtered = hasFilter(operation);
  const fetchMax = limit > 0 && operation.sortOrder === 'NONE' && !filtered ? limit + 1 : Number.MAX_SAFE_INTEGER;
  let versions: Version[] = [];
  let count = 0;
  const keep = !operation.countOnly;
  const add = (version: Version): void => {
    count++;
    if (keep && versions.length < fetchMax && (!filtered || passes(operation, version))) versions.push(version);
  };
  if (revision === current) store.visit(operation, revision, add);
  else yield* store.visitInSteps(operation, revision, add);
  const compare = comparatorOf(operation);
  if (compare !== undefined)
    versions = operation.sortTarget === 'VALUE' ? yield* sortInSteps(versions, compare) : versions.sort(compare);
  const more = limit > 0 && versions.length > limit;
  if (more) versions = versions.slice(0, limit);
  return { type: 'range', revision: current, versions, keysOnly: operation.keysOnly, more, count };
}

/** Ends a result with the key at which its values reach `limitBytes`; 0 means no limit. */
export function limitRange(result: RangeResult, limitBytes = 0): RangeResult {
  if (limitBytes <= 0) return result;
  const { versions } = result;
  let bytes = 0;
  const length = versions.findIndex((each) => (bytes += valueLength(each)) >= limitBytes) + 1;
  if (length === 0 || length === versions.length) return result;
  return { ...result, versions: versions.slice(0, length), more: true };
}

function hasFilter(operation: RangeOperation): boolean {
  return (
    operation.minModRevision !== 0 ||
    operation.maxModRevision !== 0 ||
    operation.minCreateRevision !== 0 ||
    operation.maxCreateRevision !== 0
  );
}

function passes(operation: RangeOperation, version: Version): boolean {
  return !(
    (operation.maxModRevision !== 0 && version.main > operation.maxModRevision) ||
    (operation.minModRevision !== 0 && version.main < operation.minModRevision) ||
    (operation.maxCreateRevision !== 0 && version.create > operation.maxCreateRevision) ||
    (operation.minCreateRevision !== 0 && version.create < operation.minCreateRevision)
  );
}

const comparators = {
  KEY: (a: Version, b: Version) => ascending(a.key, b.key),
  VERSION: (a: Version, b: Version) => a.version - b.version,
  CREATE: (a: Version, b: Version) => a.create - b.create,
  MOD: (a: Version, b: Version) => a.main - b.main,
  VALUE: ({ value: a }: Version, { value: b }: Version) => ascending(a, b),
} as const;

type Comparator = (a: Version, b: Version) => number;

function comparatorOf({ sortOrder, sortTarget }: RangeOperation): Comparator | undefined {
  // The versions are already in ascending key order.
  if (sortTarget === 'KEY' && sortOrder !== 'DESCEND') return undefined;
  const compare = comparators[sortTarget];
  return sortOrder === 'DESCEND' ? (a, b) => compare(b, a) : compare;
}

/** A stable merge sort that yields before it compares archived values. They are read each time, since they may not fit in memory. */
function* sortInSteps(versions: Version[], compare: Comparator): Generator<undefined, Version[]> {
  if (versions.length < 2) return versions;
  const left = yield* sortInSteps(versions.slice(0, versions.length >> 1), compare);
  const right = yield* sortInSteps(versions.slice(versions.length >> 1), compare);
  const merged: Version[] = [];
  let [i, j] = [0, 0];
  for (let [a, b] = [left[i], right[j]]; a !== undefined && b !== undefined; [a, b] = [left[i], right[j]]) {
    if (a instanceof ArchivedVersion || b instanceof ArchivedVersion) yield;
    merged.push((compare(a, b) <= 0 ? left[i++] : right[j++]) as Version);
  }
  return merged.concat(left.slice(i), right.slice(j));
}
