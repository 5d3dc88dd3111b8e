/** The Raft core's data types: entries, persistent state and messages. */

export type EntryType = 'normal' | 'conf-change';

export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly type: EntryType;
  /** Opaque for `normal`; an encoded `ConfChange` for `conf-change`. Empty in the no-op entry that starts a leader's term. */
  readonly data: Uint8Array;
}

/** An entry that the leader has not assigned an index and term yet. */
export type Proposal = Pick<Entry, 'type' | 'data'>;

/** The state that must survive a crash, besides the log. `commit` is only a hint and may lag, because the leader resends it. */
export interface HardState {
  readonly term: number;
  /** The candidate voted for in `term`; 0n for none. */
  readonly vote: bigint;
  readonly commit: number;
}

/** A cluster configuration. It is joint while `votersOutgoing` is not empty (Raft thesis, 4.3). */
export interface ConfState {
  readonly voters: readonly bigint[];
  readonly votersOutgoing: readonly bigint[];
  readonly learners: readonly bigint[];
  /** Voters of the outgoing configuration that become learners when the joint configuration is left. */
  readonly learnersNext: readonly bigint[];
  /** Whether the leader automatically proposes leaving the joint configuration once it is applied. */
  readonly autoLeave: boolean;
}

export interface SnapshotMetadata {
  readonly index: number;
  readonly term: number;
  readonly confState: ConfState;
}

interface Envelope {
  readonly from: bigint;
  readonly to: bigint;
  /** The sender's term; 0 for messages that belong to no term (MsgProp, MsgReadIndex, MsgTransferLeader). */
  readonly term: number;
}

/** Requests a vote. In a MsgPreVote, `term` is the term that the candidate would campaign in. */
export interface MsgVote extends Envelope {
  readonly type: 'MsgVote' | 'MsgPreVote';
  /** Index and term of the candidate's last entry. */
  readonly index: number;
  readonly logTerm: number;
  /** True for a leadership transfer, which bypasses the check-quorum leader lease. */
  readonly transfer: boolean;
}

export interface MsgVoteResp extends Envelope {
  readonly type: 'MsgVoteResp' | 'MsgPreVoteResp';
  readonly reject: boolean;
}

export interface MsgApp extends Envelope {
  readonly type: 'MsgApp';
  /** Index and term of the entry before `entries`. */
  readonly index: number;
  readonly logTerm: number;
  readonly entries: readonly Entry[];
  readonly commit: number;
}

export interface MsgAppResp extends Envelope {
  readonly type: 'MsgAppResp';
  /** The last matching index or, in a rejection, the `index` of the rejected MsgApp. */
  readonly index: number;
  readonly reject: boolean;
  /** In a rejection: the last index at which the follower's log may match. `logTerm` is its term at that index. */
  readonly rejectHint: number;
  readonly logTerm: number;
}

export interface MsgHeartbeat extends Envelope {
  readonly type: 'MsgHeartbeat';
  readonly commit: number;
  /** The latest ReadIndex round, which the response echoes. */
  readonly round: number;
}

export interface MsgHeartbeatResp extends Envelope {
  readonly type: 'MsgHeartbeatResp';
  readonly round: number;
}

/** Carries a snapshot's metadata. The transport streams the content separately. */
export interface MsgSnap extends Envelope {
  readonly type: 'MsgSnap';
  readonly snapshot: SnapshotMetadata;
}

interface MsgTimeoutNow extends Envelope {
  readonly type: 'MsgTimeoutNow';
}

/** Asks the leader to transfer leadership to `transferee`. */
export interface MsgTransferLeader extends Envelope {
  readonly type: 'MsgTransferLeader';
  readonly transferee: bigint;
}

/** A follower asks the leader for an index at which a read is linearizable. */
export interface MsgReadIndex extends Envelope {
  readonly type: 'MsgReadIndex';
  /** Unique among this member's requests, even across restarts. */
  readonly context: number;
}

export interface MsgReadIndexResp extends Envelope {
  readonly type: 'MsgReadIndexResp';
  readonly context: number;
  readonly index: number;
}

/** Forwards proposals to the leader. The transport must deliver it at most once, because proposals are not deduplicated. */
export interface MsgProp extends Envelope {
  readonly type: 'MsgProp';
  readonly proposals: readonly Proposal[];
  readonly context: number;
}

/** Reports that the MsgProp with this `context` was not appended and never will be. */
export interface MsgPropReject extends Envelope {
  readonly type: 'MsgPropReject';
  readonly context: number;
  readonly reason: DropReason;
}

export type Message =
  | MsgVote
  | MsgVoteResp
  | MsgApp
  | MsgAppResp
  | MsgHeartbeat
  | MsgHeartbeatResp
  | MsgSnap
  | MsgTimeoutNow
  | MsgTransferLeader
  | MsgReadIndex
  | MsgReadIndexResp
  | MsgProp
  | MsgPropReject;

export type MessageType = Message['type'];

/** The reason a proposal was dropped. A dropped proposal is in no log, so it is safe to retry. */
export type DropReason =
  | 'no-leader'
  | 'transferring'
  | 'too-many-requests'
  | 'conf-change-pending'
  /** The learner is too far behind to be promoted to a voter. */
  | 'learner-not-ready';

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader';

/** The null member ID, meaning no vote or no leader. */
export const NONE = 0n;
