import type { MemberInfo } from '../consensus.ts';
import type { WalMetadata } from '../wal/record.ts';

/** The cluster ID and member list according to one peer's applied state. */
export interface RemoteCluster {
  readonly clusterId: bigint;
  readonly members: readonly MemberInfo[];
}

export interface LogPosition {
  readonly term: number;
  readonly index: number;
}

/** The state that a peer reports to a member that starts without a log, or whose disk is full. */
export interface PeerReport extends RemoteCluster {
  readonly memberId: bigint;
  /** `new`: the peer has no log, or has only the bootstrap entries and has seen no election. */
  readonly phase: 'new' | 'running';
  /** IDs of the members that the peer knows have participated in the cluster. */
  readonly participants: readonly bigint[];
  /** Whether the peer's log holds a membership change that `members` does not show yet. */
  readonly isReconfiguring: boolean;
  /** The last entry on the peer's disk. */
  readonly lastEntry: LogPosition;
  /** Whether the peer's disk has little room for writes. Default false. */
  readonly isDiskLow?: boolean;
}

/** Exchanges peer reports outside of Raft, which a member without a log has yet to join. */
export interface Discovery {
  /** Returns the report from the first URL that responds, or undefined if none does. Never rejects. */
  fetchReport(peerUrls: readonly string[], options: { readonly signal: AbortSignal }): Promise<PeerReport | undefined>;
  /** Serves `report` to peers until the result is disposed of. */
  serve(report: PeerReport): Promise<AsyncDisposable>;
}

/** The report of an initial member that is waiting to bootstrap. */
export function emptyReport(ids: WalMetadata): PeerReport {
  const lastEntry = { term: 0, index: 0 };
  return { ...ids, phase: 'new', members: [], participants: [], isReconfiguring: false, lastEntry };
}
