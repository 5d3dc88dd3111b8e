/*
 * The Raft core of one member. Its driver (`driver/member.ts`) feeds it ticks, messages and proposals, and performs the I/O that
 * each Ready describes.
 *
 *   raft.tick() | raft.step(message) | raft.propose(…) | raft.readIndex(…)
 *   while (raft.hasReady) {
 *     const ready = raft.ready();
 *     send(ready.messages);
 *     write(ready.snapshot, ready.entries, ready.hardState);     with a sync if ready.mustSync
 *     send(ready.messagesAfterPersist);                          votes and acknowledgments, which must be durable first
 *     raft.advance({ persisted: ready.id });
 *     apply(ready.snapshot, ready.committedEntries);             may lag behind the writes
 *     raft.advance({ applied });
 *     answer(ready.readStates, ready.rejectedProposals);         resolves pending requests
 *   }
 *
 * `step.ts` compares a message's term with the member's and passes it to its handler:
 *
 * MsgPreVote, MsgVote: after an election timeout without a leader, a member runs a pre-vote, which changes no term, and then
 * requests votes. Members with an active leader refuse both, except in a leadership transfer. (`election.ts`)
 *
 * MsgApp: the leader sends entries, with the index and term of the preceding entry. The follower appends them if that entry
 * matches, and otherwise rejects them with a hint. Entries commit once a majority acknowledges them. (`replication.ts`)
 *
 * MsgSnap: the leader has compacted entries that a follower needs. The transport streams the snapshot's content separately.
 * (`snapshots.ts`)
 *
 * MsgHeartbeat: resets followers' election timers. Responses from a majority confirm leadership for a ReadIndex round.
 *
 * MsgReadIndex: a follower requests the index for a linearizable read. The leader responds once a round that started after the
 * request is confirmed. (`read-index.ts`)
 *
 * MsgProp: a follower forwards proposals. MsgPropReject reports that the receiver dropped them. (`proposals.ts`)
 *
 * MsgTransferLeader, MsgTimeoutNow: a follower requests a leadership transfer. Once the transferee's log is up to date, the
 * leader tells it to campaign immediately. (`transfer.ts`)
 */
import assert from 'node:assert/strict';
import {
  changeConfig,
  confStateOf,
  encodeConfChange,
  isVoter,
  memberIds,
  type ConfChange,
  type ConfChangeOutcome,
} from './conf-change.ts';
import { hup, shortenFirstElectionTimeout, suspectLeader, tickElection } from './election.ts';
import { RaftLog } from './log.ts';
import { NONE, type ConfState, type Entry, type HardState, type Message, type Proposal } from './message.ts';
import type { ArchivedEntry, EntryArchive } from './entry-archive.ts';
import type { Role, SnapshotMetadata } from './message.ts';
import { propose, type ProposeOutcome } from './proposals.ts';
import { requestRead } from './read-index.ts';
import { acknowledgeOwn, broadcastHeartbeat, flushAppends, maybeCommit } from './replication.ts';
import { reportSnapshot } from './snapshots.ts';
import { RaftState, type RaftOptions, type ReadState, type RejectedProposal } from './state.ts';
import { step } from './step.ts';
import { bestTransferee, transferLeader } from './transfer.ts';

/** The persisted state from which a member starts. */
export interface RaftStart {
  readonly hardState: HardState;
  /** The snapshot that precedes `entries`; its index is 0 if the log starts at the beginning. */
  readonly snapshot: SnapshotMetadata;
  readonly entries: readonly (Entry | ArchivedEntry)[];
  /** Overrides the snapshot's configuration, for a cluster that is being bootstrapped. */
  readonly confState?: ConfState;
  /** Takes the data of applied entries. Default: it stays in memory. */
  readonly archive?: EntryArchive | undefined;
}

/**
 * The work accumulated since the last Ready. The driver must, in order: send `messages`; write `snapshot`, `entries` and
 * `hardState`, with a sync if `mustSync`; send `messagesAfterPersist`; and call `advance({ persisted: id })`. It also applies
 * `snapshot`, then `committedEntries`, and calls `advance({ applied })`. It may take the next Ready before finishing, but writes
 * must stay in order.
 */
export interface Ready {
  readonly id: number;
  readonly role: Role;
  readonly term: number;
  readonly leaderId: bigint;
  readonly messages: readonly Message[];
  /** Undefined if unchanged since the last Ready. */
  readonly hardState: HardState | undefined;
  /** A snapshot received from the leader, which replaces the log and the state machine. */
  readonly snapshot: SnapshotMetadata | undefined;
  /** Entries to persist. They overwrite any persisted entries from the first one's index onward. */
  readonly entries: readonly Entry[];
  readonly mustSync: boolean;
  readonly messagesAfterPersist: readonly Message[];
  /** Entries to apply, which are committed and persisted locally. */
  readonly committedEntries: readonly Entry[];
  readonly readStates: readonly ReadState[];
  readonly rejectedProposals: readonly RejectedProposal[];
}

interface RaftStatus {
  readonly id: bigint;
  readonly role: Role;
  readonly term: number;
  readonly leaderId: bigint;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly lastIndex: number;
  readonly leadTransferee: bigint;
  readonly confState: ConfState;
}

/**
 * One member's Raft core, as a pure state machine. Its inputs are ticks, messages and method calls, and its output is the Ready.
 * It does no I/O and measures time only in ticks. Pre-vote and check-quorum are always on.
 */
export class Raft {
  readonly #state: RaftState;
  #readyId = 0;
  #lastHardState: HardState;
  #lastSeen: { readonly role: Role; readonly leaderId: bigint };
  /** Self-addressed messages, each delivered once its Ready is persisted. */
  #toSelf: { readonly readyId: number; readonly message: Message }[] = [];

  constructor(options: RaftOptions, start: RaftStart) {
    assert(options.id !== NONE, 'the member ID must not be zero');
    assert(options.electionTicks > options.heartbeatTicks, 'the election timeout must exceed the heartbeat interval');
    const log = new RaftLog(start.snapshot, start.entries, start.archive);
    const commit = Math.max(start.snapshot.index, Math.min(start.hardState.commit, log.lastIndex));
    log.commitTo(commit);
    const confState = start.confState ?? start.snapshot.confState;
    this.#state = new RaftState(options, { log, hardState: start.hardState, confState });
    this.#lastHardState = this.#state.hardState;
    this.#lastSeen = { role: this.#state.role, leaderId: this.#state.leaderId };
  }

  get status(): RaftStatus {
    const state = this.#state;
    return {
      id: state.id,
      role: state.role,
      term: state.term,
      leaderId: state.leaderId,
      commitIndex: state.log.committed,
      appliedIndex: state.log.applied,
      lastIndex: state.log.lastIndex,
      leadTransferee: state.leadTransferee,
      confState: confStateOf(state.tracker.config),
    };
  }

  /** The metadata of the latest snapshot. */
  get snapshot(): SnapshotMetadata {
    return this.#state.log.snapshot;
  }

  get commitIndex(): number {
    return this.#state.log.committed;
  }

  get appliedIndex(): number {
    return this.#state.log.applied;
  }

  /** The entries after the applied index, committed or not; undefined while a snapshot is being restored. */
  get unappliedEntries(): Iterable<Entry> | undefined {
    const { log } = this.#state;
    return log.applied < log.compactedIndex ? undefined : log.entriesFrom(log.applied + 1);
  }

  /** The last entry on this member's disk; term 0 while a snapshot replaces it. */
  get lastStableEntry(): { readonly term: number; readonly index: number } {
    const { log } = this.#state;
    return { term: log.term(log.stableIndex) ?? 0, index: log.stableIndex };
  }

  get term(): number {
    return this.#state.term;
  }

  get leaderId(): bigint {
    return this.#state.leaderId;
  }

  get isLeader(): boolean {
    return this.#state.role === 'leader';
  }

  /** Advances the logical clock, which drives elections, heartbeats and quorum checks. */
  tick(): void {
    const state = this.#state;
    if (state.role !== 'leader') {
      tickElection(state);
      return;
    }
    for (const progress of state.tracker.progress.values())
      if (progress.snapshotWaitTicks > 0) progress.snapshotWaitTicks--;
    state.heartbeatElapsed++;
    state.electionElapsed++;
    if (state.electionElapsed >= state.options.electionTicks) {
      state.electionElapsed = 0;
      if (!this.#checkQuorum()) return;
      state.leadTransferee = NONE;
    }
    if (state.heartbeatElapsed < state.options.heartbeatTicks) return;
    state.heartbeatElapsed = 0;
    broadcastHeartbeat(state);
  }

  /** Steps down if a quorum has not responded since the last check, so that clients find another leader (Raft thesis, 6.2). */
  #checkQuorum(): boolean {
    const state = this.#state;
    const own = state.tracker.progress.get(state.id);
    if (own !== undefined) own.recentActive = true;
    const active = state.tracker.quorumActive();
    if (!active) state.becomeFollower(state.term, NONE);
    else for (const [id, progress] of state.tracker.progress) progress.recentActive = id === state.id;
    return active;
  }

  /** Shortens the first election timeout. Call it right after startup. */
  shortenFirstElectionTimeout(): void {
    shortenFirstElectionTimeout(this.#state);
  }

  /** Campaigns now, without waiting for the election timeout. */
  campaign(): void {
    hup(this.#state, { transfer: false });
  }

  /** Processes a message from another member. */
  step(message: Message): void {
    step(this.#state, message);
  }

  /** Proposes entries atomically. If the leader rejects a forwarded batch, its `context` appears in `rejectedProposals`. */
  propose(proposals: readonly Proposal[], context: number): ProposeOutcome {
    return propose(this.#state, proposals, context);
  }

  /** Requests an index for a linearizable read. The result is a ReadState with this context, unless the request is lost. */
  readIndex(context: number): void {
    requestRead(this.#state, context);
  }

  /** The most up-to-date active voter; undefined if there is none or this member is not the leader. */
  get bestTransferee(): bigint | undefined {
    return bestTransferee(this.#state);
  }

  /** Like `bestTransferee`, but only if that voter has persisted more entries than this member. */
  get transfereeAhead(): bigint | undefined {
    return bestTransferee(this.#state, this.#state.log.stableIndex);
  }

  transferLeader(transferee: bigint): void {
    transferLeader(this.#state, transferee);
  }

  /** Reports that the connection to a member broke, so messages to it may have been lost. */
  reportUnreachable(id: bigint): void {
    const state = this.#state;
    if (state.role === 'leader') {
      const progress = state.tracker.progress.get(id);
      if (progress?.state === 'replicate') progress.becomeProbe();
    } else if (id === state.leaderId) {
      suspectLeader(state);
    }
  }

  /** Reports that a member is connected again. A leader immediately sends it an append, to announce itself and detect losses. */
  reportReachable(id: bigint): void {
    const state = this.#state;
    if (state.role !== 'leader') return;
    const progress = state.tracker.progress.get(id);
    if (progress === undefined) return;
    progress.probeSent = false;
    progress.pingNeeded = true;
    progress.resetSnapshotBackoff();
  }

  /** Reports whether a snapshot was delivered to a member. */
  reportSnapshot(id: bigint, result: { readonly ok: boolean }): void {
    reportSnapshot(this.#state, id, result.ok);
  }

  /**
   * Applies a committed configuration change. The caller records `confState` if the outcome is `ok`; otherwise nothing changed.
   */
  applyConfChange(change: ConfChange): ConfChangeOutcome {
    const state = this.#state;
    const outcome = changeConfig(state.tracker.config, change);
    if (!outcome.ok) return outcome;
    state.tracker.setConfig(outcome.config, state.log.lastIndex + 1);
    if (state.role === 'leader') {
      if (!state.tracker.isVoter(state.id)) state.becomeFollower(state.term, NONE);
      // A smaller quorum may allow more entries to commit.
      else maybeCommit(state);
    }
    if (state.leadTransferee !== NONE && !isVoter(outcome.config, state.leadTransferee)) state.leadTransferee = NONE;
    return outcome;
  }

  /** Records that a snapshot of the applied state was saved to disk. */
  snapshotSaved(snapshot: SnapshotMetadata): void {
    this.#state.log.snapshotSaved(snapshot);
  }

  /** Discards the entries up to `index`, which must not exceed the latest snapshot's index. */
  compact(index: number): void {
    this.#state.log.compact(index);
  }

  get hasReady(): boolean {
    const state = this.#state;
    if (state.role === 'leader') flushAppends(state);
    return (
      state.messages.length > 0 ||
      state.messagesAfterPersist.length > 0 ||
      state.readStates.length > 0 ||
      state.rejectedProposals.length > 0 ||
      state.log.hasUnwritten ||
      state.log.hasCommitted ||
      state.role !== this.#lastSeen.role ||
      state.leaderId !== this.#lastSeen.leaderId ||
      !sameHardState(state.hardState, this.#lastHardState)
    );
  }

  /** Returns the pending work. Each item appears in exactly one Ready. */
  ready(): Ready {
    const state = this.#state;
    if (state.role === 'leader') flushAppends(state);
    const id = ++this.#readyId;
    const { entries, snapshot } = state.log.takeUnwritten(id);
    const hardState = state.hardState;
    const last = this.#lastHardState;
    const messagesAfterPersist = this.#keepOwn(id, state.messagesAfterPersist);
    const ready: Ready = {
      id,
      role: state.role,
      term: state.term,
      leaderId: state.leaderId,
      messages: state.messages,
      hardState: sameHardState(hardState, last) ? undefined : hardState,
      snapshot,
      entries,
      mustSync: entries.length > 0 || snapshot !== undefined || this.#mustSync(hardState, last),
      messagesAfterPersist,
      committedEntries: state.log.takeCommitted(state.options.applyBytesMax),
      readStates: state.readStates,
      rejectedProposals: state.rejectedProposals,
    };
    state.messages = [];
    state.messagesAfterPersist = [];
    state.readStates = [];
    state.rejectedProposals = [];
    this.#lastHardState = hardState;
    this.#lastSeen = { role: state.role, leaderId: state.leaderId };
    return ready;
  }

  /**
   * A new term or vote must be synced. So must the commit of a configuration change, or a restarted member could vote under an
   * obsolete configuration.
   */
  #mustSync(hardState: HardState, last: HardState): boolean {
    if (hardState.term !== last.term || hardState.vote !== last.vote) return true;
    return this.#state.log.hasConfChange(last.commit + 1, hardState.commit);
  }

  /** Holds back self-addressed messages until Ready `readyId` is persisted, and returns the other messages. */
  #keepOwn(readyId: number, messages: readonly Message[]): readonly Message[] {
    if (!messages.some((message) => message.to === this.#state.id)) return messages;
    for (const message of messages) if (message.to === this.#state.id) this.#toSelf.push({ readyId, message });
    return messages.filter((message) => message.to !== this.#state.id);
  }

  /** Acknowledges persisted Readies and applied entries. `persisted` is a Ready ID and covers all earlier ones. */
  advance(done: { readonly persisted?: number; readonly applied?: number }): void {
    const state = this.#state;
    const { persisted, applied } = done;
    if (persisted !== undefined) {
      state.log.written(persisted);
      if (state.role === 'leader') acknowledgeOwn(state);
      const due = this.#toSelf.filter(({ readyId }) => readyId <= persisted);
      if (due.length > 0) this.#toSelf = this.#toSelf.filter(({ readyId }) => readyId > persisted);
      for (const { message } of due) this.step(message);
    }
    if (applied !== undefined) {
      state.log.appliedTo(applied);
      this.#maybeLeaveJoint();
    }
  }

  /** Proposes leaving an auto-leave joint configuration once the leader has applied it (Raft thesis, 4.3). */
  #maybeLeaveJoint(): void {
    const state = this.#state;
    if (state.role !== 'leader' || !state.tracker.config.autoLeave) return;
    if (state.pendingConfIndex > state.log.applied) return;
    const leave = encodeConfChange({ transition: 'auto', changes: [], context: new Uint8Array(0) });
    this.propose([{ type: 'conf-change', data: leave }], 0);
  }

  /** The IDs of all members of the current configuration. */
  get memberIds(): readonly bigint[] {
    return memberIds(this.#state.tracker.config);
  }
}

function sameHardState(a: HardState, b: HardState): boolean {
  return a.term === b.term && a.vote === b.vote && a.commit === b.commit;
}
