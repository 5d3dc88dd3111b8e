import { branchOf, inRange, type KvInput, type KvOp, type KvOperation, type KvOpResult } from './kv-history.ts';

/** Replaces the value of a pending write that was never read. Such writes are interchangeable. */
const UNSEEN = '<never read>';

/**
 * Splits a history into partitions for the model with opaque revisions, one per set of keys that txns connect. If the whole
 * history is linearizable, so is each partition. Ranges, deletes and leases are restricted to each partition's keys. Historical
 * and serializable reads are dropped.
 */
export function partitionByKey(history: readonly KvOperation[]): Map<string, KvOperation[]> {
  const seen = valuesRead(history);
  const current = history.filter(isCurrent).map((each) => (each.output === undefined ? forget(each, seen) : each));
  const groups = connectKeys(current);
  const partitions = new Map<string, KvOperation[]>();
  for (const keys of groups) {
    const leases = new Set(current.flatMap((each) => leasesOf(each, keys)));
    const part = current.flatMap((each) => cut(each, keys, leases));
    partitions.set([...keys].toSorted().join(), part);
  }
  return partitions;
}

function isCurrent({ input }: KvOperation): boolean {
  if (input.type !== 'txn') return true;
  return (
    input.serializable !== true &&
    [...input.success, ...input.failure].every((op) => op.type !== 'range' || op.revision === undefined)
  );
}

function valuesRead(history: readonly KvOperation[]): Set<string> {
  const results = history.flatMap((each) => each.output?.results ?? []);
  return new Set(results.flatMap((each) => (each.type === 'range' ? each.kvs.map((kv) => kv.value) : [])));
}

/** Replaces values that were never read with UNSEEN, so that writes that differ only in such values become equal. */
function forget(operation: KvOperation, seen: ReadonlySet<string>): KvOperation {
  const { input } = operation;
  if (input.type !== 'txn') return operation;
  const strip = (op: KvOp): KvOp => (op.type === 'put' && !seen.has(op.value) ? { ...op, value: UNSEEN } : op);
  return { ...operation, input: { ...input, success: input.success.map(strip), failure: input.failure.map(strip) } };
}

function keysOf(input: KvInput): string[] {
  if (input.type !== 'txn') return [];
  const single = [...input.success, ...input.failure].filter((op) => op.type === 'put' || op.rangeEnd === undefined);
  return [...input.compare.map((each) => each.key), ...single.map((op) => op.key)];
}

/** Groups the keys into connected sets: two keys are connected if they occur in the same request. */
function connectKeys(history: readonly KvOperation[]): Set<ReadonlySet<string>> {
  const groupOf = new Map<string, Set<string>>();
  for (const { input } of history) {
    const keys = keysOf(input);
    const merged = new Set([...keys, ...keys.flatMap((key) => [...(groupOf.get(key) ?? [])])]);
    if (keys.some((key) => groupOf.get(key)?.size !== merged.size)) for (const key of merged) groupOf.set(key, merged);
  }
  return new Set(groupOf.values());
}

/** The leases that an operation attaches to keys of the partition. */
function leasesOf({ input }: KvOperation, keys: ReadonlySet<string>): string[] {
  if (input.type !== 'txn') return [];
  return [...input.success, ...input.failure].flatMap((op) =>
    op.type === 'put' && op.lease !== undefined && keys.has(op.key) ? [op.lease] : [],
  );
}

function cut(operation: KvOperation, keys: ReadonlySet<string>, leases: ReadonlySet<string>): KvOperation[] {
  const { input, output } = operation;
  if (input.type !== 'txn') return leases.has(input.lease) ? [operation] : [];
  const own = input.compare.every((each) => keys.has(each.key));
  const touches = (op: KvOp): boolean =>
    op.type !== 'put' && op.rangeEnd !== undefined ? [...keys].some((key) => inRange(key, op)) : keys.has(op.key);
  if (output === undefined) {
    const success = input.success.filter(touches);
    const failure = input.failure.filter(touches);
    if (success.length + failure.length === 0) return [];
    if (!own) throw new Error('a txn range covers keys outside the partition of its comparisons');
    return [{ ...operation, input: { ...input, success, failure } }];
  }
  const done = branchOf(input, output.succeeded)
    .map((op, i) => [op, output.results[i]] as const)
    .filter(([op]) => touches(op))
    .map(([op, result]) => (output.leaseNotFound === true ? ([op, undefined] as const) : cutResult(op, result, keys)));
  if (done.length === 0 && (!own || input.compare.length === 0)) return [];
  const ops = done.map(([op]) => op);
  const results = done.flatMap(([, result]) => result ?? []);
  // The comparisons involve another partition's keys, so drop them and keep the branch that was executed.
  if (!own)
    return [
      {
        ...operation,
        input: { ...input, compare: [], success: ops, failure: [] },
        output: { ...output, succeeded: true, results },
      },
    ];
  const branches = output.succeeded ? { success: ops, failure: [] } : { success: [], failure: ops };
  return [{ ...operation, input: { ...input, ...branches }, output: { ...output, results } }];
}

function cutResult(op: KvOp, result: KvOpResult | undefined, keys: ReadonlySet<string>): readonly [KvOp, KvOpResult] {
  if (result?.type !== op.type) throw new Error('a response is missing a result');
  if (op.type === 'put' || op.rangeEnd === undefined) return [op, result];
  if (result.type !== 'range') return [op, { type: 'deleteRange', deleted: undefined }];
  const kvs = result.kvs.filter((kv) => keys.has(kv.key));
  const last = result.kvs.at(-1);
  // A range that reached its limit reveals only the keys up to the last one returned.
  const rangeEnd = op.type === 'range' && op.limit === result.kvs.length ? `${last?.key}\0` : op.rangeEnd;
  return [
    { type: 'range', key: op.key, rangeEnd },
    { type: 'range', kvs, count: undefined },
  ];
}
