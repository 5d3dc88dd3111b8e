/** The status that a store member reports. Pure. */
import type { StatusResponse } from '@naru/etcd';

export interface StoreStatus {
  readonly member: string;
  readonly id: bigint;
  readonly clusterId: bigint;
  readonly leader: boolean;
  readonly hasLeader: boolean;
  readonly isLearner: boolean;
  readonly term: number;
  readonly revision: number;
  /** The alarms that are raised for this member: NOSPACE, CORRUPT. */
  readonly alarms: readonly string[];
}

export function storeStatusOf(member: string, { header, leader, isLearner, errors }: StatusResponse): StoreStatus {
  const alarms = errors.flatMap((each) => {
    const [, id, alarm] = /^memberID:(\d+) +alarm:(\w+)/u.exec(each) ?? [];
    return alarm !== undefined && id === String(header.memberId) ? [alarm] : [];
  });
  const hasLeader = leader !== 0n;
  const { memberId: id, clusterId, raftTerm: term, revision } = header;
  return { member, id, clusterId, leader: hasLeader && leader === id, hasLeader, isLearner, term, revision, alarms };
}

/** The name of the leader with the highest term. A partitioned member may still claim leadership in an older term. */
export function leaderOf(members: readonly StoreStatus[]): string | undefined {
  return members.filter(({ leader }) => leader).toSorted((a, b) => b.term - a.term)[0]?.member;
}

/** How long a command polls so that a leader election in progress can finish. */
export const ELECTION_WAIT = { timeoutMs: 5000, intervalMs: 200 } as const;

export const quorumOf = (members: number): number => Math.floor(members / 2) + 1;

/** Formats a status as `leader, term 3, revision 812`, followed by any alarms. */
export function describeStatus({ leader, isLearner, term, revision, alarms }: StoreStatus): string {
  const role = leader ? 'leader' : isLearner ? 'learner' : 'follower';
  return [role, `term ${term}`, `revision ${revision}`, ...alarms.map((each) => `alarm ${each}`)].join(', ');
}
