import { ConsensusError, MembershipError, type ConsensusErrorCode, type ProposeOptions } from '../consensus.ts';
import type { DropReason, Proposal } from '../raft/message.ts';
import type { ProposeOutcome } from '../raft/proposals.ts';
import { AbortGroups } from './abort-groups.ts';
import type { RequestId } from './envelope.ts';

/** Limits on this member's unresolved proposals, and on the bytes of those still queued for a leader. */
const PROPOSALS_PENDING_MAX = 20_000;
const PROPOSALS_QUEUED_BYTES_MAX = 64 << 20;
/** Maximum bytes per batch passed to the Raft core. */
const BATCH_BYTES_MAX = 1 << 20;
/**
 * Once a Map's table is in V8's old generation, so are all that replace it. The discarded ones still refer to their entries, so every
 * finished request would be promoted too. A copy of the Map starts in the young generation again.
 */
const REQUESTS_PER_MAP = 1024;

/** The change was dropped because another configuration change is in progress. It is safe to retry. */
export class ConfChangePendingError extends Error {
  override readonly name = 'ConfChangePendingError';
}

function dropError(reason: DropReason): Error {
  switch (reason) {
    case 'no-leader':
    // A leader drops proposals during a leadership transfer. Report no leader, so that the caller can retry.
    case 'transferring':
      return new ConsensusError('no-leader');
    case 'too-many-requests':
      return new ConsensusError('too-many-requests');
    case 'conf-change-pending':
      return new ConfChangePendingError();
    case 'learner-not-ready':
      return new MembershipError('learner-not-ready');
    default:
      return reason satisfies never;
  }
}

interface Pending<R> {
  readonly request: number;
  readonly proposal: Proposal;
  readonly resolve: (result: R) => void;
  readonly reject: (error: Error) => void;
  readonly signal: AbortSignal;
  /** If set, the proposal is submitted only while this member is the leader in this term. */
  readonly term: number | undefined;
  /** The context of the batch that it was submitted in; undefined while it is queued. */
  context: number | undefined;
  /** The term in which the proposal was submitted. */
  submittedTerm: number;
}

/**
 * This member's unresolved proposals. They are queued while there is no leader, and canceling a queued proposal guarantees that
 * it is never applied. A submitted proposal may still commit after it is canceled.
 */
export class PendingProposals<R> {
  readonly instance: bigint;
  #request = 0;
  #context = 0;
  #queue: Pending<R>[] = [];
  #queuedBytes = 0;
  /** The term of the latest applied entry. */
  #appliedTerm = 0;
  #pending = new Map<number, Pending<R>>();
  readonly #aborts = new AbortGroups<number>((request) => this.#abort(request));

  constructor(instance: bigint) {
    this.instance = instance;
  }

  get size(): number {
    return this.#pending.size;
  }

  get queued(): number {
    return this.#queue.length;
  }

  /** Queues a proposal. `encode` builds the entry data from the request ID. */
  add(type: Proposal['type'], encode: (id: RequestId) => Uint8Array, options: ProposeOptions): Promise<R> {
    const { signal, term } = options;
    if (signal.aborted) return Promise.reject(new ConsensusError('timeout', { cause: signal.reason }));
    if (this.#pending.size >= PROPOSALS_PENDING_MAX || this.#queuedBytes >= PROPOSALS_QUEUED_BYTES_MAX)
      return Promise.reject(new ConsensusError('too-many-requests'));
    const request = ++this.#request;
    if (request % REQUESTS_PER_MAP === 0) this.#pending = new Map(this.#pending);
    const proposal = { type, data: encode({ instance: this.instance, request }) };
    return new Promise<R>((resolve, reject) => {
      const pending = { request, proposal, resolve, reject, signal, term, context: undefined, submittedTerm: 0 };
      this.#aborts.add(signal, request);
      this.#pending.set(request, pending);
      this.#queue.push(pending);
      this.#queuedBytes += proposal.data.length;
    });
  }

  /** Rejects queued proposals that require a term other than `leading`, which is undefined unless this member is the leader. */
  rejectOtherTerms(leading: number | undefined): void {
    if (!this.#queue.some(({ term }) => term !== undefined && term !== leading)) return;
    const outdated = this.#queue.filter(({ term }) => term !== undefined && term !== leading);
    this.#queue = this.#queue.filter((each) => !outdated.includes(each));
    for (const pending of outdated) {
      this.#queuedBytes -= pending.proposal.data.length;
      this.#reject(pending, 'leader-lost');
    }
  }

  /**
   * Passes queued proposals to the Raft core in batches. They stay queued while there is no leader or a transfer is in progress.
   */
  submit(propose: (proposals: readonly Proposal[], context: number) => ProposeOutcome, leaderTerm: number): void {
    while (this.#queue.length > 0) {
      const batch = this.#nextBatch();
      const context = ++this.#context;
      const outcome = propose(
        batch.map(({ proposal }) => proposal),
        context,
      );
      const waits =
        outcome.outcome === 'dropped' && (outcome.reason === 'no-leader' || outcome.reason === 'transferring');
      if (waits) return;
      this.#queue.splice(0, batch.length);
      for (const pending of batch) {
        this.#queuedBytes -= pending.proposal.data.length;
        pending.context = context;
        pending.submittedTerm = leaderTerm;
        if (outcome.outcome === 'dropped') this.#rejectWith(pending, dropError(outcome.reason));
      }
    }
  }

  /** Returns the next batch from the queue. A configuration change always gets a batch of its own. */
  #nextBatch(): readonly Pending<R>[] {
    let bytes = 0;
    let count = 0;
    for (const { proposal } of this.#queue) {
      bytes += proposal.data.length;
      if (count > 0 && (bytes > BATCH_BYTES_MAX || proposal.type === 'conf-change')) break;
      count++;
      if (proposal.type === 'conf-change') break;
    }
    return this.#queue.slice(0, count);
  }

  /** Resolves the proposal `id` after its entry was applied, if this process proposed it. */
  resolve(id: RequestId, result: R): void {
    if (id.instance !== this.instance) return;
    const pending = this.#remove(id.request);
    pending?.resolve(result);
  }

  /** Rejects the proposal `id` after its entry failed validation at apply time. */
  fail(id: RequestId, error: Error): void {
    if (id.instance !== this.instance) return;
    const pending = this.#pending.get(id.request);
    if (pending !== undefined) this.#rejectWith(pending, error);
  }

  /** Rejects the proposals of a MsgProp that the leader refused or that was never sent. */
  rejectContext(context: number, reason: DropReason): void {
    for (const pending of this.#pending.values())
      if (pending.context === context) this.#rejectWith(pending, dropError(reason));
  }

  /**
   * Rejects the proposals submitted before `term`, once an entry of that term is applied. Everything that earlier leaders
   * committed has been applied by then. The outcome of the rest is unknown, as they may still be in transit. Waiting until this
   * point lets proposals survive a leader change, especially a leadership transfer.
   */
  termApplied(term: number): void {
    if (term <= this.#appliedTerm) return;
    this.#appliedTerm = term;
    for (const pending of this.#pending.values())
      if (pending.context !== undefined && pending.submittedTerm < term) this.#reject(pending, 'leader-lost');
  }

  /** Rejects all submitted proposals, because a received snapshot may or may not include them. Queued proposals stay queued. */
  rejectSubmitted(code: ConsensusErrorCode): void {
    for (const pending of this.#pending.values()) if (pending.context !== undefined) this.#reject(pending, code);
  }

  rejectAll(code: ConsensusErrorCode, cause?: unknown): void {
    this.#queue = [];
    this.#queuedBytes = 0;
    for (const pending of this.#pending.values()) this.#reject(pending, code, cause);
  }

  #abort(request: number): void {
    const pending = this.#pending.get(request);
    if (pending === undefined) return;
    if (pending.context === undefined) {
      this.#queue = this.#queue.filter((each) => each !== pending);
      this.#queuedBytes -= pending.proposal.data.length;
      this.#reject(pending, 'no-leader', pending.signal.reason);
    } else {
      this.#reject(pending, 'timeout', pending.signal.reason);
    }
  }

  #reject(pending: Pending<R>, code: ConsensusErrorCode, cause?: unknown): void {
    this.#rejectWith(pending, new ConsensusError(code, cause === undefined ? {} : { cause }));
  }

  #rejectWith(pending: Pending<R>, error: Error): void {
    this.#remove(pending.request);
    pending.reject(error);
  }

  #remove(request: number): Pending<R> | undefined {
    const pending = this.#pending.get(request);
    if (pending === undefined) return undefined;
    this.#pending.delete(request);
    this.#aborts.delete(pending.signal, request);
    return pending;
  }
}
