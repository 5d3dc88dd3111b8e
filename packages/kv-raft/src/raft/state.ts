import type { RaftLog } from './log.ts';
import { NONE, type ConfState, type DropReason, type HardState, type Message, type Role } from './message.ts';
import type { InflightBounds } from './progress.ts';
import { ReadRounds } from './read-rounds.ts';
import { Tracker } from './tracker.ts';

export interface RaftOptions {
  readonly id: bigint;
  /**
   * Ticks without a message from the leader before a follower campaigns. Each timeout is randomized in [electionTicks, 2 *
   * electionTicks). Must exceed `heartbeatTicks`; ten times that is recommended.
   */
  readonly electionTicks: number;
  /** Ticks between a leader's heartbeats. */
  readonly heartbeatTicks: number;
  /** Maximum bytes of entries in one MsgApp. A single larger entry is still sent. */
  readonly messageBytesMax: number;
  /** Limits on the number and total size of unacknowledged MsgApps per follower. */
  readonly inflight: InflightBounds;
  /** Maximum bytes of uncommitted proposals. Further proposals are dropped with `too-many-requests`. */
  readonly uncommittedBytesMax: number;
  /** Maximum bytes of committed entries in one Ready. */
  readonly applyBytesMax: number;
  /** Returns a number in [0, 1). This is the core's only source of randomness. */
  readonly random: () => number;
}

/** The result of a ReadIndex request: the read is linearizable once `index` is applied. */
export interface ReadState {
  readonly context: number;
  readonly index: number;
}

/** A forwarded proposal that its receiver rejected. */
export interface RejectedProposal {
  readonly context: number;
  readonly reason: DropReason;
}

/** The state shared by the Raft core's handlers, and the role transitions. */
export class RaftState {
  readonly options: RaftOptions;
  readonly id: bigint;
  readonly log: RaftLog;
  readonly tracker: Tracker;
  readonly reads = new ReadRounds();
  term: number;
  vote: bigint;
  role: Role = 'follower';
  leaderId: bigint = NONE;
  /** Ticks since the last message from the leader or, on the leader, since the last quorum check. */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  randomizedElectionTicks = 0;
  /** The range of the election timeout's random part, in election timeouts. It doubles after each failed election. */
  electionSpread = 1;
  /** The target of the leadership transfer in progress. */
  leadTransferee: bigint = NONE;
  /** No further configuration change is accepted until this index is applied. */
  pendingConfIndex = 0;
  uncommittedBytes = 0;
  /** Messages that may be sent before the Ready is persisted. */
  messages: Message[] = [];
  /** Votes and append responses, including self-addressed ones. They may be sent only after the Ready is persisted. */
  messagesAfterPersist: Message[] = [];
  readStates: ReadState[] = [];
  rejectedProposals: RejectedProposal[] = [];

  constructor(options: RaftOptions, start: { log: RaftLog; hardState: HardState; confState: ConfState }) {
    this.options = options;
    this.id = options.id;
    this.log = start.log;
    this.term = start.hardState.term;
    this.vote = start.hardState.vote;
    this.tracker = new Tracker(start.confState, options.inflight);
    this.resetRandomizedElectionTicks();
  }

  get hardState(): HardState {
    return { term: this.term, vote: this.vote, commit: this.log.committed };
  }

  /** Whether this member is a voter in the current configuration. Only voters campaign. */
  get isPromotable(): boolean {
    return this.tracker.isVoter(this.id);
  }

  /** Whether the leader was active within the election timeout. Vote requests are ignored while it is (Raft thesis, 4.2.3). */
  get inLease(): boolean {
    return this.leaderId !== NONE && this.electionElapsed < this.options.electionTicks;
  }

  send(message: Message): void {
    switch (message.type) {
      case 'MsgVote':
      case 'MsgVoteResp':
      case 'MsgPreVoteResp':
      case 'MsgAppResp':
        this.messagesAfterPersist.push(message);
        return;
      default:
        this.messages.push(message);
    }
  }

  resetRandomizedElectionTicks(): void {
    const { electionTicks, random } = this.options;
    this.randomizedElectionTicks = electionTicks + Math.floor(random() * electionTicks * this.electionSpread);
  }

  #reset(term: number): void {
    if (this.term !== term) {
      this.term = term;
      this.vote = NONE;
    }
    this.leaderId = NONE;
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    this.resetRandomizedElectionTicks();
    this.leadTransferee = NONE;
    this.pendingConfIndex = 0;
    this.uncommittedBytes = 0;
    this.reads.clear();
    this.tracker.votes.clear();
    this.tracker.preVotes.clear();
    this.tracker.resetProgress(this.log.lastIndex + 1);
  }

  becomeFollower(term: number, leaderId: bigint): void {
    this.#reset(term);
    this.role = 'follower';
    this.leaderId = leaderId;
  }

  /**
   * Starts a pre-vote, which changes neither term nor vote (Raft thesis, 9.6). The current term's vote tally is kept, because
   * with slow disks the last votes may still be in flight.
   */
  becomePreCandidate(): void {
    this.role = 'pre-candidate';
    this.leaderId = NONE;
    this.tracker.preVotes.clear();
  }

  becomeCandidate(): void {
    this.#reset(this.term + 1);
    this.role = 'candidate';
    this.vote = this.id;
  }

  becomeLeader(): void {
    this.electionSpread = 1;
    this.#reset(this.term);
    this.role = 'leader';
    this.leaderId = this.id;
    const own = this.tracker.progress.get(this.id);
    if (own !== undefined) {
      own.becomeReplicate();
      own.recentActive = true;
    }
    // Entries from earlier terms may include unapplied configuration changes.
    this.pendingConfIndex = this.log.lastIndex;
  }
}
