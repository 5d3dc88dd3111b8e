/**
 * The interface between consensus and the store. The server proposes opaque commands and requests linearizable reads, and the
 * state machine applies committed commands. Neither side depends on the other's internals.
 */
import type { ByteSource, StoredBytes } from './codec/extent.ts';

/** A member's view of its cluster. IDs are bigints here, and decimal strings in JSON. */
export interface ConsensusStatus {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** 0n when there is no known leader. */
  readonly leaderId: bigint;
  /** How often this process has learned of a new leader. */
  readonly leaderChanges: number;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly members: readonly MemberInfo[];
}

export interface MemberInfo {
  readonly id: bigint;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

/** A membership change, which affects one member. */
export type MembershipChange =
  /** Adds a member, whose ID the cluster assigns. */
  | { readonly type: 'add'; readonly peerUrls: readonly string[]; readonly isLearner: boolean }
  /** Promotes a learner to a voter. */
  | { readonly type: 'promote'; readonly id: bigint }
  | { readonly type: 'update'; readonly id: bigint; readonly peerUrls: readonly string[] }
  | { readonly type: 'remove'; readonly id: bigint };

/** The reason a membership change was rejected. The membership is unchanged. */
export type MembershipErrorCode =
  | 'member-exists'
  | 'peer-urls-exist'
  | 'member-not-found'
  | 'not-learner'
  /** The learner's log is too far behind the leader's. */
  | 'learner-not-ready'
  | 'too-many-learners'
  /** Too few members have ever started to form a quorum of the new configuration. */
  | 'not-enough-started'
  /** Members are down, or have not been connected for long enough. */
  | 'unhealthy';

/** The reason a proposal or read failed. After `timeout` or `leader-lost` a proposal may still be applied, so never retry it. */
export type ConsensusErrorCode = 'no-leader' | 'leader-lost' | 'timeout' | 'too-many-requests' | 'stopped' | 'storage';

export interface CommandEntry {
  readonly index: number;
  readonly term: number;
  /** An immutable view that pins a larger buffer. Copy any bytes that are retained. */
  readonly data: Uint8Array;
  /** The log entry that `data` is a view of, and its place in the WAL. */
  readonly stored?: StoredBytes;
}

export interface Snapshot {
  readonly index: number;
  readonly chunks: AsyncIterable<Uint8Array>;
  /** Tells the state machine where it can read the chunks back, so that it releases older files. */
  readonly onSaved?: (source: ByteSource) => void;
}

/** Keeps room on the members' disks for deletes and snapshots. */
export interface DiskQuota {
  /** Reserves room for a write until `finish`. It may wait for room, and resolves with `busy` if that takes too long. */
  admit(bytes: number): Promise<'admitted' | 'full' | 'busy'>;
  finish(bytes: number): void;
  /** Whether a quorum has enough room to accept writes again. */
  hasRoom(): Promise<boolean>;
  /** Called repeatedly while the disk is so full that all members must refuse writes. */
  onFull: () => void;
}

export interface SnapshotOptions {
  /** Whether a chunk may be overwritten once the next is requested. Copies would pile up between garbage collections. */
  readonly reusesBuffers?: boolean;
}

/** The replicated state machine. Only snapshot streaming is asynchronous: state transitions must not await. */
export interface StateMachine<R> {
  /** Applies committed commands in order, each exactly once; returns one result per command. Deterministic. */
  apply(entries: readonly CommandEntry[]): readonly R[];
  /** Index of the last applied command; restored together with the data. */
  readonly appliedIndex: number;
  /** An upper estimate of a snapshot's size. Default 0. */
  readonly sizeBytes?: number;
  /** Pins the current state and streams it, in chunks of at most 1 MiB, while later commands are applied. */
  snapshot(options?: SnapshotOptions): Snapshot;
  /** Replaces the whole state with a streamed snapshot, which `source` can read back. On failure the old state is kept. */
  restore(chunks: AsyncIterable<Uint8Array>, source?: ByteSource): Promise<void>;
  /**
   * Called with the term when this member becomes leader, and with undefined when it steps down. Only a leader expires leases.
   */
  leadershipChanged?(term: number | undefined): void;
}

export interface ProposeOptions {
  readonly signal: AbortSignal;
  /** Propose only while this member is the leader in this term. Otherwise the call fails with `leader-lost` and has no effect. */
  readonly term?: number | undefined;
}

/** One member's consensus module. `R` is the state machine's result type for a command. */
export interface Consensus<R> extends AsyncDisposable {
  /**
   * Replicates `command` and resolves with this member's result of applying it. A follower forwards it to the leader.
   * @throws ConsensusError
   */
  propose(command: Uint8Array, options: ProposeOptions): Promise<R>;
  /** Resolves once this member has applied everything that was committed when the call was made (ReadIndex). */
  readIndex(options: { readonly signal: AbortSignal }): Promise<void>;
  /**
   * Transfers leadership from this member to `transferee`, and resolves when that member is the leader.
   * @throws ConsensusError timeout
   */
  transferLeader(transferee: bigint, options: { readonly signal: AbortSignal }): Promise<void>;
  /**
   * Proposes a membership change from any member, and resolves when it is applied locally. The result is the affected member
   * after the change or, for a removal, before it. Concurrent changes are serialized.
   * @throws MembershipError if the change is rejected; ConsensusError
   */
  changeMembership(change: MembershipChange, options: { readonly signal: AbortSignal }): Promise<MemberInfo>;
  status(): ConsensusStatus;
  /** Whether this member has applied the removal of member `id`. */
  wasRemoved?(id: bigint): boolean;
  readonly isLeader: boolean;
  /** Absent if the member has no files. */
  readonly diskQuota?: DiskQuota;
  /** Rejects on a fatal error, such as a disk failure or a corrupt log, or with MemberRemovedError when the member is removed. */
  readonly failed: Promise<never>;
}

export class ConsensusError extends Error {
  override readonly name = 'ConsensusError';
  readonly code: ConsensusErrorCode;

  constructor(code: ConsensusErrorCode, options?: ErrorOptions) {
    super(`consensus: ${code}`, options);
    this.code = code;
  }
}

export class MembershipError extends Error {
  override readonly name = 'MembershipError';
  readonly code: MembershipErrorCode;

  constructor(code: MembershipErrorCode) {
    super(`membership: ${code}`);
    this.code = code;
  }
}

/** This member was removed from the cluster. Its data dir cannot be reused, because a removed member's ID is never readmitted. */
export class MemberRemovedError extends Error {
  override readonly name = 'MemberRemovedError';

  constructor() {
    super('the member has been permanently removed from the cluster');
  }
}
