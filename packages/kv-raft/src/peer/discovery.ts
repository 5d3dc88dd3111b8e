import type { MemberInfo } from '../consensus.ts';
import type { WalMetadata } from '../wal/record.ts';

/** A cluster as one of its members has applied it. */
export interface RemoteCluster {
  readonly clusterId: bigint;
  readonly members: readonly MemberInfo[];
}

export interface LogPosition {
  readonly term: number;
  readonly index: number;
}

/** What a peer tells a member that starts without a log. */
export interface PeerReport extends RemoteCluster {
  readonly memberId: bigint;
  /**
   * `new`: the peer has no log, or only the founding entries and has seen no election. `unknown`: a peer of an older release
   * that shows no history, which may also be because it lags.
   */
  readonly phase: 'new' | 'running' | 'unknown';
  /** IDs that the peer knows to have taken part in the cluster. */
  readonly participants: readonly bigint[];
  /** Whether the peer's log holds a membership change that `members` does not show yet. */
  readonly isReconfiguring: boolean;
  /** The last entry on the peer's disk. Older releases do not report it. */
  readonly lastEntry: LogPosition | undefined;
}

/** How a member without a log talks to its peers, before it takes part in Raft. */
export interface Discovery {
  /** The report of the first URL that answers; undefined when none does. Never rejects. */
  ask(peerUrls: readonly string[], options: { readonly signal: AbortSignal }): Promise<PeerReport | undefined>;
  /** Answers the peers with `report` until it is disposed of. */
  serve(report: PeerReport): Promise<AsyncDisposable>;
}

/** The report of a founder that waits to bootstrap. */
export function emptyReport(ids: WalMetadata): PeerReport {
  const lastEntry = { term: 0, index: 0 };
  return { ...ids, phase: 'new', members: [], participants: [], isReconfiguring: false, lastEntry };
}
