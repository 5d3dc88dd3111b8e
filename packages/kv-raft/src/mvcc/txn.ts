import { ascending } from '@naru/component/order';
import {
  refuse,
  type Comparison,
  type Operation,
  type OperationResult,
  type Refusal,
  type TxnOperation,
  type TxnResult,
} from './operation.ts';
import { executeRange } from './range.ts';
import type { MvccStore } from './store.ts';
import type { Version } from './version.ts';

/** The branch that a txn takes, and the branches of the txns nested in it, in operation order. */
interface Path {
  readonly succeeded: boolean;
  readonly nested: readonly Path[];
}

/**
 * Executes a txn within the store's open transaction. All comparisons, including nested ones, see the state before the txn. Every
 * operation is validated before anything is written.
 */
export function executeTxn(store: MvccStore, txn: TxnOperation): TxnResult | Refusal {
  const path = choosePath(store, txn);
  const refusal = checkPath(store, txn, path);
  if (refusal !== undefined) return refusal;
  const result = run(store, txn, path);
  return { ...result, revision: store.readRevision };
}

function choosePath(store: MvccStore, txn: TxnOperation): Path {
  const succeeded = txn.compare.every((comparison) => holds(store, comparison));
  const nested: Path[] = [];
  for (const operation of succeeded ? txn.success : txn.failure)
    if (operation.type === 'txn') nested.push(choosePath(store, operation));
  return { succeeded, nested };
}

function holds(store: MvccStore, comparison: Comparison): boolean {
  let found = false;
  let all = true;
  store.visit(comparison, store.readRevision, (version) => {
    found = true;
    all = holdsFor(comparison, version);
    return all;
  });
  if (found) return all;
  // For a missing key, VALUE comparisons always fail and all other fields compare as 0.
  return comparison.target === 'VALUE' ? false : resultHolds(comparison, 0 - Math.sign(Number(comparison.operand)));
}

function holdsFor(comparison: Comparison, version: Version): boolean {
  switch (comparison.target) {
    case 'VERSION':
      return resultHolds(comparison, version.version - comparison.operand);
    case 'CREATE':
      return resultHolds(comparison, version.create - comparison.operand);
    case 'MOD':
      return resultHolds(comparison, version.main - comparison.operand);
    case 'VALUE':
      return resultHolds(comparison, ascending(version.value, comparison.operand.toString('latin1')));
    case 'LEASE':
      return resultHolds(comparison, ascending(version.lease, comparison.operand));
    default:
      return comparison satisfies never;
  }
}

function resultHolds(comparison: Comparison, difference: number): boolean {
  switch (comparison.result) {
    case 'EQUAL':
      return difference === 0;
    case 'NOT_EQUAL':
      return difference !== 0;
    case 'GREATER':
      return difference > 0;
    case 'LESS':
      return difference < 0;
    default:
      return comparison.result satisfies never;
  }
}

function checkPath(store: MvccStore, txn: TxnOperation, path: Path): Refusal | undefined {
  let nested = 0;
  for (const operation of path.succeeded ? txn.success : txn.failure) {
    const refusal =
      operation.type === 'txn'
        ? checkPath(store, operation, path.nested[nested++] as Path)
        : checkOperation(store, operation);
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

function checkOperation(store: MvccStore, operation: Exclude<Operation, TxnOperation>): Refusal | undefined {
  switch (operation.type) {
    case 'range':
      if (operation.revision > store.revision) return refuse('futureRevision');
      if (operation.revision > 0 && operation.revision < store.compactRevision) return refuse('compacted');
      return undefined;
    case 'put':
      if ((operation.ignoreValue || operation.ignoreLease) && store.get(operation.key, store.revision) === undefined)
        return refuse('keyNotFound');
      if (operation.lease !== 0n && !store.leases.has(operation.lease)) return refuse('leaseNotFound');
      return undefined;
    case 'deleteRange':
      return undefined;
    default:
      return operation satisfies never;
  }
}

function run(store: MvccStore, txn: TxnOperation, path: Path): TxnResult {
  const results: OperationResult[] = [];
  let nested = 0;
  for (const operation of path.succeeded ? txn.success : txn.failure) {
    const result =
      operation.type === 'txn' ? run(store, operation, path.nested[nested++] as Path) : execute(store, operation);
    // After `checkPath`, the only possible error is a put with ignoreValue or ignoreLease whose key this txn has deleted.
    if (result.type !== 'error') results.push(result);
  }
  // etcd omits the revision in a nested txn's response.
  return { type: 'txn', revision: 0, succeeded: path.succeeded, results };
}

function execute(store: MvccStore, operation: Exclude<Operation, TxnOperation>): OperationResult | Refusal {
  switch (operation.type) {
    case 'range':
      return executeRange(store, operation);
    case 'put':
      return store.put(operation);
    case 'deleteRange':
      return store.deleteRange(operation);
    default:
      return operation satisfies never;
  }
}
