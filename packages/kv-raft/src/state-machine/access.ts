import type { ServerErrorCode } from '@naru/etcd';
import type { LeaseStore } from '../lease/lease-store.ts';
import type { Command } from './command.ts';
import type { Comparison, Operation, TxnOperation } from '../mvcc/operation.ts';
import type { AuthInfo, AuthStore } from '../auth/auth-store.ts';

/** The state that authorization checks read. */
export interface AccessContext {
  readonly auth: AuthStore;
  readonly leases: LeaseStore;
}

type Verdict = ServerErrorCode | undefined;

/** Returns an error code unless the user may perform `operation`. Both branches of a txn are checked. */
export function refuseOperation(context: AccessContext, info: AuthInfo | undefined, operation: Operation): Verdict {
  const { auth, leases } = context;
  if (!auth.enabled) return undefined;
  switch (operation.type) {
    case 'range':
      return auth.refuseRange(info, operation, 'read');
    case 'put': {
      const range = { key: operation.key, end: '' };
      return (
        auth.refuseRange(info, range, 'write') ??
        // Attaching a key to a lease requires write access to all of the lease's keys, as revoking it does.
        refuseLease(context, info, operation.lease) ??
        (operation.prevKv ? auth.refuseRange(info, range, 'read') : undefined)
      );
    }
    case 'deleteRange':
      return (
        auth.refuseRange(info, operation, 'write') ??
        (operation.prevKv ? auth.refuseRange(info, operation, 'read') : undefined)
      );
    case 'txn':
      return refuseTxn({ auth, leases }, info, operation);
    default:
      return operation satisfies never;
  }
}

function refuseTxn(context: AccessContext, info: AuthInfo | undefined, txn: TxnOperation): Verdict {
  // Even a txn that touches no key requires an authenticated user.
  const refusal = context.auth.refuseUnauthenticated(info);
  if (refusal !== undefined) return refusal;
  const comparison = (each: Comparison): Verdict => context.auth.refuseRange(info, each, 'read');
  const operation = (each: Operation): Verdict => refuseOperation(context, info, each);
  return firstOf(txn.compare, comparison) ?? firstOf(txn.success, operation) ?? firstOf(txn.failure, operation);
}

/** Returns an error code unless the user may write all keys attached to a lease. */
function refuseLease({ auth, leases }: AccessContext, info: AuthInfo | undefined, id: bigint): Verdict {
  const lease = id === 0n ? undefined : leases.get(id);
  return lease === undefined
    ? undefined
    : firstOf(lease.keys, (key) => auth.refuseRange(info, { key, end: '' }, 'write'));
}

/** Returns an error code unless the user may read all keys attached to a lease. */
export function refuseLeaseKeys({ auth, leases }: AccessContext, info: AuthInfo | undefined, id: bigint): Verdict {
  return (
    auth.refuseUnauthenticated(info) ??
    firstOf(leases.get(id)?.keys ?? [], (key) => auth.refuseRange(info, { key, end: '' }, 'read'))
  );
}

/**
 * Returns an error code unless the user may run `command`. It runs at apply time, so a revocation also stops in-flight writes.
 */
export function refuseCommand(context: AccessContext, info: AuthInfo | undefined, command: Command): Verdict {
  const { auth } = context;
  if (!auth.enabled) return undefined;
  switch (command.type) {
    case 'put':
    case 'deleteRange':
    case 'txn':
      return refuseOperation(context, info, command);
    case 'compaction':
    case 'leaseGrant':
      return auth.refuseUnauthenticated(info);
    case 'leaseRevoke':
    case 'leaseExpire':
      return auth.refuseUnauthenticated(info) ?? refuseLease(context, info, command.id);
    case 'leaseKeepAlive':
      // As in etcd, any client that knows a lease's ID may renew it.
      return undefined;
    case 'alarm':
      return auth.refuseAdmin(info);
    case 'auth':
      return command.operation.action === 'authenticate' ? undefined : auth.refuseAdmin(info);
    default:
      return command satisfies never;
  }
}

function firstOf<T>(items: Iterable<T>, verdict: (item: T) => Verdict): Verdict {
  for (const item of items) {
    const refused = verdict(item);
    if (refused !== undefined) return refused;
  }
  return undefined;
}
