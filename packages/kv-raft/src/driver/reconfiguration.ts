import type { MemberInfo, MembershipChange, MembershipErrorCode } from '../consensus.ts';

/** How long a member must have been connected to count as healthy. A flapping member must not count toward a new quorum. */
export const HEALTH_INTERVAL_MS = 5000;

/** One member's view of the cluster's membership and connectivity. */
interface ClusterView {
  readonly self: bigint;
  readonly members: readonly MemberInfo[];
  /** The time at which the connection to a member opened, on the clock of `now`; undefined if it is disconnected. */
  readonly activeSince: (id: bigint) => number | undefined;
  readonly now: number;
}

/**
 * Returns an error code if a membership change could cause quorum loss, by the rules of etcd's `--strict-reconfig-check`. A
 * member counts as started once it has published its name.
 */
export function checkReconfiguration(change: MembershipChange, view: ClusterView): MembershipErrorCode | undefined {
  const voters = view.members.filter(({ isLearner }) => !isLearner);
  const isConnected = (id: bigint): boolean => {
    const since = view.activeSince(id);
    return id === view.self || (since !== undefined && since < view.now - HEALTH_INTERVAL_MS);
  };
  switch (change.type) {
    case 'add':
      if (!change.isLearner && !mayAddVoter(voters)) return 'not-enough-started';
      return voters.every(({ id }) => isConnected(id)) ? undefined : 'unhealthy';
    case 'promote':
      return hasQuorum(started(voters) + 1, voters.length + 1) ? undefined : 'not-enough-started';
    case 'remove': {
      if (view.members.some(({ id, isLearner }) => id === change.id && isLearner)) return undefined;
      const left = voters.filter(({ id }) => id !== change.id);
      if (!hasQuorum(started(left), left.length)) return 'not-enough-started';
      // A member that is down is not part of the active quorum, so removing it is safe.
      if (change.id !== view.self && view.activeSince(change.id) === undefined) return undefined;
      const active = voters.filter(({ id }) => isConnected(id)).length;
      return active - 1 < 1 + Math.floor((voters.length - 1) / 2) ? 'unhealthy' : undefined;
    }
    case 'update':
      return undefined;
    default:
      return change satisfies never;
  }
}

function started(members: readonly MemberInfo[]): number {
  return members.filter(({ name }) => name !== '').length;
}

function hasQuorum(count: number, of: number): boolean {
  return count >= Math.floor(of / 2) + 1;
}

function mayAddVoter(voters: readonly MemberInfo[]): boolean {
  // Always allow a second member, or a single-member cluster could never grow.
  if (voters.length === 1 && started(voters) === 1) return true;
  return hasQuorum(started(voters), voters.length + 1);
}
