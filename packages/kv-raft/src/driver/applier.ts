import assert from 'node:assert/strict';
import type { Clock, Logger } from '@naru/component';
import { MembershipError, type CommandEntry, type StateMachine } from '../consensus.ts';
import { decodeConfChange } from '../raft/conf-change.ts';
import type { Entry, SnapshotMetadata } from '../raft/message.ts';
import type { Raft } from '../raft/raft.ts';
import { pacedChunks } from '../snapshot/paced-chunks.ts';
import { decodeSnapshot } from '../snapshot/snapshot-file.ts';
import type { SnapshotStore } from '../snapshot/snapshot-store.ts';
import { isSnapshotDue } from '../snapshot/snapshot-trigger.ts';
import type { SnapshotMark } from '../wal/record.ts';
import type { Wal } from '../wal/wal.ts';
import { decodeEnvelope, type PeerUrlsUpdate, type RequestId } from './envelope.ts';
import { decodeConfChangeContext, type Membership } from './membership.ts';
import type { PendingProposals } from './proposals.ts';

/** Number of snapshot files to retain. An older one is the fallback if the newest is corrupt. */
const SNAPSHOTS_KEPT = 3;
/** A snapshot goes on at full speed once this much has been written since it began. */
const PACED_LOG_BYTES_MAX = 16 << 20;

interface ApplierOptions<R> {
  readonly raft: Raft;
  readonly wal: Wal;
  readonly snapshots: SnapshotStore;
  readonly marks: readonly SnapshotMark[];
  readonly membership: Membership;
  readonly stateMachine: StateMachine<R>;
  readonly proposals: PendingProposals<R>;
  readonly snapshotCount: number;
  readonly snapshotCatchUpEntries: number;
  readonly clock: Clock;
  /** Aborts when the member stops. */
  readonly signal: AbortSignal;
  readonly logger: Logger;
  readonly membershipChanged: () => void;
  readonly wake: () => void;
  readonly fail: (error: unknown) => void;
}

/** Applies committed entries to the state machine, and creates and restores snapshots. */
export class Applier<R> {
  readonly #options: ApplierOptions<R>;
  #marks: SnapshotMark[];
  #snapshotIndex: number;
  /** Size of the last snapshot that this process saved. `#logBytes` is the size of the entries applied since. */
  #snapshotBytes = 0;
  #logBytes = 0;
  #appliedTerm: number;
  /** Serializes snapshot saves and restores. */
  #tasks: Promise<void> = Promise.resolve();
  #taskCount = 0;

  constructor(options: ApplierOptions<R>) {
    this.#options = options;
    this.#marks = [...options.marks];
    this.#snapshotIndex = options.raft.snapshot.index;
    this.#appliedTerm = options.raft.snapshot.term;
  }

  /** Resolves when no snapshot is being saved or restored. */
  async idle(): Promise<void> {
    await this.#tasks;
  }

  apply(entries: readonly Entry[]): void {
    const last = entries.at(-1);
    if (last === undefined) return;
    const { raft, stateMachine, proposals } = this.#options;
    const commands: CommandEntry[] = [];
    const ids: RequestId[] = [];
    for (const entry of entries) {
      this.#logBytes += entry.data.length;
      if (entry.type === 'conf-change') {
        this.#applyConfChange(entry);
        continue;
      }
      // Skip the no-op entry that a leader appends at the start of its term.
      if (entry.data.length === 0) continue;
      const envelope = decodeEnvelope(entry.data);
      if (envelope.type === 'attributes') {
        this.#options.membership.applyAttributes(envelope.attributes);
        proposals.resolve(envelope.id, undefined as R);
      } else if (envelope.type === 'peer-urls') {
        this.#applyPeerUrls(envelope.id, envelope.update);
      } else {
        commands.push({ index: entry.index, term: entry.term, data: envelope.command });
        ids.push(envelope.id);
      }
    }
    if (commands.length > 0) {
      const results = stateMachine.apply(commands);
      assert(results.length === commands.length, 'the state machine must return one result per command');
      for (const [i, id] of ids.entries()) proposals.resolve(id, results[i] as R);
    }
    this.#appliedTerm = last.term;
    proposals.termApplied(last.term);
    raft.advance({ applied: last.index });
    this.#maybeSnapshot(last.index);
  }

  #applyConfChange(entry: Entry): void {
    const { raft, membership, proposals, logger } = this.#options;
    const change = decodeConfChange(entry.data);
    const context = decodeConfChangeContext(change.context);
    // Validate at apply time, because another change may have been committed since this one was proposed.
    let code = membership.refusal(change, context);
    if (code === undefined) {
      const outcome = raft.applyConfChange(change);
      if (outcome.ok) membership.applyConfChange(change, context);
      else code = 'not-enough-started';
    }
    if (code === undefined) {
      if (context !== undefined) proposals.resolve(context.id, undefined as R);
      this.#options.membershipChanged();
      return;
    }
    logger.warn({ index: entry.index, reason: code }, 'configuration change skipped');
    if (context !== undefined) proposals.fail(context.id, new MembershipError(code));
  }

  #applyPeerUrls(id: RequestId, update: PeerUrlsUpdate): void {
    const { membership, proposals } = this.#options;
    const code = membership.applyPeerUrls(update);
    if (code !== undefined) {
      proposals.fail(id, new MembershipError(code));
      return;
    }
    this.#options.membershipChanged();
    proposals.resolve(id, undefined as R);
  }

  #maybeSnapshot(applied: number): void {
    const { snapshotCount, logger } = this.#options;
    const log = { entries: applied - this.#snapshotIndex, bytes: this.#logBytes };
    if (this.#taskCount > 0 || !isSnapshotDue(log, snapshotCount, this.#snapshotBytes)) return;
    this.#logBytes = 0;
    this.#snapshotIndex = applied;
    this.#run(
      () => this.#saveSnapshot(applied),
      // Not fatal: the WAL still has every entry, and the next snapshot may succeed. A broken disk fails the next WAL write.
      (error) => logger.error({ err: error, index: applied }, 'failed to save snapshot'),
    );
  }

  /** Queues `task` behind earlier snapshot tasks. If there are none, it starts synchronously. */
  #run(task: () => Promise<void>, failed: (error: unknown) => void): void {
    const started = this.#taskCount++ === 0 ? task() : this.#tasks.then(task);
    this.#tasks = started.catch(failed).finally(() => {
      this.#taskCount--;
      this.#options.wake();
    });
  }

  /** Pins the current state synchronously, then writes it while later entries are applied. */
  async #saveSnapshot(index: number): Promise<void> {
    const { raft, wal, snapshots, membership, stateMachine, clock, signal, logger } = this.#options;
    const metadata = { index, term: this.#appliedTerm, confState: raft.status.confState };
    const context = membership.encode();
    // A snapshot blocks compaction, a restore and the shutdown, so pacing ends when the store grows or one of the latter two waits.
    const isUrgent = (): boolean => this.#logBytes >= PACED_LOG_BYTES_MAX || this.#taskCount > 1 || signal.aborted;
    const chunks = pacedChunks(stateMachine.snapshot({ reusesBuffers: true }).chunks, clock, isUrgent);
    this.#snapshotBytes = await snapshots.save({ ...metadata, context }, chunks);
    await wal.append({ snapshot: metadata });
    raft.snapshotSaved(metadata);
    raft.compact(Math.max(0, index - this.#options.snapshotCatchUpEntries));
    logger.info({ index }, 'snapshot saved');
    this.markDurable(metadata);
    await this.#prune();
  }

  /** Records that the WAL references this snapshot, which makes it usable at the next startup. */
  markDurable(mark: SnapshotMark): void {
    this.#marks.push({ index: mark.index, term: mark.term });
  }

  async #prune(): Promise<void> {
    const oldest = await this.#options.snapshots.prune(this.#marks, SNAPSHOTS_KEPT);
    if (oldest === undefined) return;
    this.#marks = this.#marks.filter(({ index }) => index >= oldest.index);
    await this.#options.wal.release(oldest.index);
  }

  /** Saves a snapshot received from the leader to disk. */
  async receive(content: AsyncIterable<Uint8Array>, expected: SnapshotMark): Promise<void> {
    const { header, chunks } = await decodeSnapshot(content);
    if (header.index !== expected.index || header.term !== expected.term) {
      await chunks.return(undefined);
      throw new Error('snapshot index or term does not match the Raft message');
    }
    await this.#options.snapshots.save(header, chunks);
  }

  /** Replaces the applied state with a snapshot on disk. The Raft core returns no committed entries until that completes. */
  restore(snapshot: SnapshotMetadata): void {
    // The snapshot may cover in-flight proposals from this member, whose results would then never arrive.
    this.#options.proposals.rejectSubmitted('leader-lost');
    this.#run(() => this.#restore(snapshot), this.#options.fail);
  }

  async #restore(snapshot: SnapshotMetadata): Promise<void> {
    const { raft, snapshots, stateMachine, membership, logger } = this.#options;
    const { header, chunks } = await snapshots.open(snapshot);
    await stateMachine.restore(chunks);
    membership.restore(header.context);
    this.#options.membershipChanged();
    this.#snapshotIndex = snapshot.index;
    this.#logBytes = 0;
    this.#appliedTerm = snapshot.term;
    raft.advance({ applied: snapshot.index });
    logger.info({ index: snapshot.index }, 'snapshot restored');
  }
}
