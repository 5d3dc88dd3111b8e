import assert from 'node:assert/strict';
import type { Clock, Logger } from '@naru/component';
import {
  ConsensusError,
  MemberRemovedError,
  MembershipError,
  type Consensus,
  type ConsensusStatus,
  type MemberInfo,
  type MembershipChange,
  type ProposeOptions,
  type StateMachine,
} from '../consensus.ts';
import type { DiskSpace } from '../disk/disk.ts';
import type { FileSources } from '../disk/file-sources.ts';
import type { Discovery } from '../peer/discovery.ts';
import type { Transport } from '../peer/transport.ts';
import { NONE, type Message, type MsgSnap } from '../raft/message.ts';
import type { Raft, Ready } from '../raft/raft.ts';
import { isDiskLow } from '../snapshot/disk-budget.ts';
import type { SnapshotStore } from '../snapshot/snapshot-store.ts';
import type { Wal } from '../wal/wal.ts';
import { Applier } from './applier.ts';
import { DiskGate } from './disk-gate.ts';
import { DiskMonitor } from './disk-monitor.ts';
import { encodeAttributes, encodeCommand, type RequestId } from './envelope.ts';
import { proposalOf, type Membership } from './membership.ts';
import { peerReportOf } from './peer-report.ts';
import { PendingReads } from './pending-reads.ts';
import { ConfChangePendingError, PendingProposals } from './proposals.ts';
import { checkReconfiguration } from './reconfiguration.ts';
import { Snapshotter, type StoredSnapshots } from './snapshotter.ts';
import { Ticker } from './ticker.ts';

/** Injectable sources of time, randomness and event loop scheduling. */
export interface MemberPorts {
  readonly clock: Clock;
  /** Runs `fn` after the event loop's pending I/O, so that all input until then forms one batch. Default setImmediate. */
  readonly defer: (fn: () => void) => void;
  /** A number in [0, 1). */
  readonly random: () => number;
}

interface MemberOptions<R> extends StoredSnapshots {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly name: string;
  readonly clientUrls: readonly string[];
  readonly raft: Raft;
  readonly wal: Wal;
  readonly snapshots: SnapshotStore;
  readonly sources: FileSources;
  readonly space: () => DiskSpace | undefined;
  readonly discovery: Discovery | undefined;
  readonly membership: Membership;
  readonly stateMachine: StateMachine<R>;
  readonly transport: Transport;
  readonly ports: MemberPorts;
  readonly tickMs: number;
  readonly electionTicks: number;
  /** Number of applied entries that triggers a snapshot. */
  readonly snapshotCount: number;
  /** Number of entries before a snapshot to retain, so that a slightly lagging follower needs no snapshot. */
  readonly snapshotCatchUpEntries: number;
  /** Reject membership changes that could cause quorum loss. */
  readonly strictReconfigCheck: boolean;
  readonly logger: Logger;
  /** The data directory lock, released last on shutdown. */
  readonly lock: AsyncDisposable;
}

/** Election timeouts that a removed member keeps running. The others may need its vote to learn that the removal is committed. */
const REMOVED_STAY_ELECTIONS = 2;
/** Election timeouts that one WAL write may take before the leader transfers leadership to a member with a faster disk. */
const DISK_STALL_ELECTIONS = 3;
/** Election timeouts after which a member retries publishing its name and client URLs. */
const PUBLISH_ELECTIONS = 5;
/** Ticks between measurements of an idle member's disk. */
const MEASURE_TICKS = 10;

/**
 * Drives one member's Raft core: feeds it ticks, messages and proposals, and persists, sends and applies each Ready. Votes and
 * acknowledgments wait for the disk. All state transitions are synchronous; only disk and network I/O is awaited.
 */
export class Member<R> implements Consensus<R> {
  readonly failed: Promise<never>;
  readonly diskQuota: DiskGate;
  readonly #options: MemberOptions<R>;
  readonly #raft: Raft;
  readonly #proposals: PendingProposals<R>;
  readonly #reads: PendingReads;
  readonly #applier: Applier<R>;
  readonly #monitor: DiskMonitor;
  readonly #snapshotter: Snapshotter<R>;
  readonly #stop = new AbortController();
  /** Members that have sent a vote, a vote request or an append response, which proves that they had a log. */
  readonly #heardFrom = new Set<bigint>();
  #fail!: (error: Error) => void;
  #failure: Error | undefined;
  readonly #ticker: Ticker;
  /** The latest heartbeat: the leader's count of reads, and whether it came after the previous tick. */
  #heartbeat = { round: 0, isRecent: false };
  /** The age of the current WAL write, in ticks, so that a stall of this process is not blamed on the disk. */
  #walWrite: { readonly since: number | undefined; ticks: number } = { since: undefined, ticks: 0 };
  #ticks = 0;
  #turnScheduled = false;
  #leader = { leaderId: NONE, term: 0, leading: false };
  #leaderChanges = 0;
  #stopped: Promise<void> | undefined;
  #removalNoted = false;
  #leaderChange = Promise.withResolvers<void>();

  constructor(options: MemberOptions<R>) {
    this.#options = options;
    this.#raft = options.raft;
    this.#ticker = new Ticker(options.ports.clock, options.tickMs, () => this.#tick());
    const { random } = options.ports;
    const instance = BigInt(Math.floor(random() * 2 ** 32)) * 2n ** 32n + BigInt(Math.floor(random() * 2 ** 32));
    this.#proposals = new PendingProposals(instance);
    this.#reads = new PendingReads(Math.floor(random() * 2 ** 51));
    this.failed = new Promise<never>((_resolve, reject) => {
      this.#fail = reject;
    });
    // Avoids an unhandled rejection, because awaiting `failed` is optional.
    this.failed.catch(() => undefined);
    options.sources.onDamage = (error) => this.#failWith(error);
    const storedIndex = this.#raft.lastStableEntry.index;
    this.#monitor = new DiskMonitor({
      ...options,
      storeBytes: () => options.stateMachine.sizeBytes ?? 0,
      isReplaying: () => this.#raft.appliedIndex < storedIndex,
    });
    const shared = {
      ...options,
      ...options.ports,
      monitor: this.#monitor,
      signal: this.#stop.signal,
      membershipChanged: () => this.#membershipChanged(),
    };
    this.#applier = new Applier({ ...shared, proposals: this.#proposals });
    this.#snapshotter = new Snapshotter({
      ...shared,
      wake: () => this.#wake(),
      fail: (error) => this.#failWith(error),
    });
    this.diskQuota = new DiskGate({
      ...shared,
      reclaim: () => this.#snapshotter.reclaim(),
      members: () => options.membership.members,
    });
  }

  /** Starts the transport and the tick timer. */
  async start(): Promise<void> {
    await this.#snapshotter.start();
    await this.#options.transport.start({
      messages: (messages) => {
        for (const message of messages) this.#step(message);
        this.#wake();
      },
      unreachable: (id) => {
        this.#ticker.noteActivity();
        this.#drive(() => this.#raft.reportUnreachable(id));
        this.#wake();
      },
      reachable: (id) => {
        this.#drive(() => this.#raft.reportReachable(id));
        this.#wake();
      },
      snapshot: (message, content) => this.#receiveSnapshot(message, content),
      isRemoved: (id) => this.#options.membership.isRemoved(id),
      removed: () => this.#removed(),
      members: () => this.#options.membership.members,
      report: () => ({
        ...peerReportOf(this.#options, this.#heardFrom),
        isDiskLow: isDiskLow(this.#monitor.measure()),
      }),
    });
    this.#membershipChanged();
    this.#ticker.start();
    // A single-member cluster need not wait for an election timeout.
    if (this.#raft.memberIds.length === 1) this.#raft.campaign();
    else this.#raft.shortenFirstElectionTimeout();
    this.#wake();
    void this.#publishAttributes();
  }

  get isLeader(): boolean {
    return this.#raft.isLeader;
  }

  status(): ConsensusStatus {
    const { memberId, clusterId, membership } = this.#options;
    const { term, leaderId, commitIndex, appliedIndex } = this.#raft;
    return {
      memberId,
      clusterId,
      leaderId,
      leaderChanges: this.#leaderChanges,
      term,
      commitIndex,
      appliedIndex,
      members: membership.members,
    };
  }

  wasRemoved(id: bigint): boolean {
    return this.#options.membership.isRemoved(id);
  }

  get #isStopped(): boolean {
    return this.#failure !== undefined || this.#stop.signal.aborted;
  }

  #refusal(): ConsensusError | undefined {
    if (this.#failure !== undefined) return new ConsensusError('storage', { cause: this.#failure });
    return this.#stop.signal.aborted ? new ConsensusError('stopped') : undefined;
  }

  propose(command: Uint8Array, options: ProposeOptions): Promise<R> {
    const refusal = this.#refusal();
    if (refusal !== undefined) return Promise.reject(refusal);
    this.#ticker.noteActivity();
    const result = this.#proposals.add('normal', (id) => encodeCommand(id, command), options);
    this.#wake();
    return result;
  }

  readIndex(options: { readonly signal: AbortSignal }): Promise<void> {
    const refusal = this.#refusal();
    if (refusal !== undefined) return Promise.reject(refusal);
    this.#ticker.noteActivity();
    const result = this.#reads.add(options.signal);
    this.#wake();
    return result;
  }

  async changeMembership(change: MembershipChange, options: { readonly signal: AbortSignal }): Promise<MemberInfo> {
    const { memberId, membership, ports, tickMs } = this.#options;
    this.#checkStrictly(change);
    const { id, type, encode } = proposalOf(change, ports.random);
    const before = membership.get(id);
    // A leader that removes itself transfers leadership first, so that the cluster is not left without a leader.
    if (change.type === 'remove' && id === memberId) await this.tryTransferLeadership();
    for (;;) {
      // Check again after a linearizable read, because the local member list may be stale.
      await this.readIndex(options);
      this.#checkStrictly(change);
      try {
        const changed = this.#proposals.add(type, encode, options);
        this.#wake();
        await changed;
        const member = membership.get(id) ?? before;
        assert(member !== undefined, 'the changed member must exist');
        return member;
      } catch (error) {
        if (!(error instanceof ConfChangePendingError)) throw error;
        if (options.signal.aborted) throw new ConsensusError('timeout', { cause: options.signal.reason });
        await ports.clock.sleep(tickMs);
        this.#checkStrictly(change);
      }
    }
  }

  /** @throws MembershipError if the change could cause quorum loss */
  #checkStrictly(change: MembershipChange): void {
    const { memberId, membership, transport, ports, strictReconfigCheck } = this.#options;
    if (!strictReconfigCheck) return;
    const code = checkReconfiguration(change, {
      self: memberId,
      members: membership.members,
      activeSince: (id) => transport.activeSince(id),
      now: ports.clock.monotonic(),
    });
    if (code !== undefined) throw new MembershipError(code);
  }

  /** Transfers leadership to `transferee`, and resolves when that member is the leader. */
  async transferLeader(transferee: bigint, options: { readonly signal: AbortSignal }): Promise<void> {
    this.#raft.transferLeader(transferee);
    this.#wake();
    while (this.#raft.leaderId !== transferee) {
      if (options.signal.aborted) throw new ConsensusError('timeout', { cause: options.signal.reason });
      await Promise.race([this.#leaderChange.promise, aborted(options.signal)]);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopped ??= this.#dispose();
    await this.#stopped;
  }

  async #dispose(): Promise<void> {
    await this.tryTransferLeadership();
    this.#stop.abort();
    this.#ticker.stop();
    this.#proposals.rejectAll('stopped');
    this.#reads.rejectAll('stopped');
    await this.#options.transport[Symbol.asyncDispose]();
    await this.#snapshotter.idle();
    await this.#options.wal.close();
    await this.#options.lock[Symbol.asyncDispose]();
  }

  /**
   * If this member is the leader, transfers leadership so that the cluster need not wait for an election timeout. Best effort.
   */
  async tryTransferLeadership(): Promise<void> {
    const transferee = this.#isStopped ? undefined : this.#raft.bestTransferee;
    if (transferee === undefined) return;
    const { tickMs, electionTicks, ports } = this.#options;
    const timeout = new AbortController();
    const cancel = ports.clock.after(tickMs * electionTicks, () => timeout.abort());
    await this.transferLeader(transferee, { signal: timeout.signal }).catch(() => undefined);
    cancel();
  }

  /** @returns whether it was a quiet tick */
  #tick(): boolean {
    this.#drive(() => {
      this.#raft.tick();
      this.#reads.tick();
      this.#transferIfDiskStalled();
      if (++this.#ticks % MEASURE_TICKS === 0) this.#snapshotter.reclaim();
    });
    this.#wake();
    // A leader that falls silent under load must not make its followers idle.
    const isLeaderQuiet = this.#raft.isLeader || this.#heartbeat.isRecent;
    this.#heartbeat.isRecent = false;
    const isWaiting =
      this.#raft.leaderId === NONE || this.#proposals.size > 0 || this.#options.wal.writingSince !== undefined;
    if (isWaiting) this.#ticker.noteActivity();
    return isLeaderQuiet;
  }

  /**
   * Transfers leadership if a WAL write has stalled and a follower is ahead. The leader cannot apply or acknowledge entries that
   * it has not persisted, even if the followers have committed them.
   */
  #transferIfDiskStalled(): void {
    const { wal, tickMs, electionTicks, logger } = this.#options;
    const since = wal.writingSince;
    if (since === this.#walWrite.since) this.#walWrite.ticks++;
    else this.#walWrite = { since, ticks: 0 };
    if (since === undefined || !this.#raft.isLeader) return;
    const writingMs = this.#walWrite.ticks * tickMs;
    if (writingMs < DISK_STALL_ELECTIONS * electionTicks * tickMs) return;
    const transferee = this.#raft.transfereeAhead;
    if (transferee === undefined || this.#raft.status.leadTransferee !== NONE) return;
    logger.warn({ writingMs, to: transferee.toString(16) }, 'disk write stalled, transferring leadership');
    this.#raft.transferLeader(transferee);
  }

  #step(message: Message): void {
    const { membership } = this.#options;
    const { type, from } = message;
    if (this.#isStopped || membership.isRemoved(from)) return;
    const isPromise = type === 'MsgAppResp' || type === 'MsgVoteResp' || type === 'MsgVote';
    if (isPromise && membership.get(from) !== undefined) this.#heardFrom.add(from);
    const isRoutine =
      type === 'MsgHeartbeatResp' || (type === 'MsgHeartbeat' && message.round === this.#heartbeat.round);
    if (type === 'MsgHeartbeat') this.#heartbeat = { round: message.round, isRecent: true };
    if (!isRoutine) this.#ticker.noteActivity();
    this.#drive(() => this.#raft.step(message));
  }

  /** The core's state is unknown after an error, such as a failure to read an old entry, so that stops the member. */
  #drive(action: () => void): void {
    if (this.#isStopped) return;
    try {
      action();
    } catch (error) {
      this.#failWith(error);
    }
  }

  #wake(): void {
    if (this.#turnScheduled || this.#isStopped) return;
    this.#turnScheduled = true;
    this.#options.ports.defer(() => {
      this.#turnScheduled = false;
      this.#drive(() => this.#turn());
    });
  }

  #turn(): void {
    // After a leader change, submit nothing until `#noteLeader` has processed it.
    if (this.#raft.leaderId === this.#leader.leaderId && this.#raft.term === this.#leader.term) this.#submit();
    if (this.#raft.hasReady) this.#processReady(this.#raft.ready());
    this.#reads.applied(this.#raft.appliedIndex);
    if (this.#monitor.roomBytes < 0) void this.diskQuota.overrun();
    if (this.#raft.hasReady) this.#wake();
  }

  #submit(): void {
    this.#proposals.rejectOtherTerms(this.#raft.isLeader ? this.#raft.term : undefined);
    this.#proposals.submit((proposals, context) => this.#raft.propose(proposals, context), this.#raft.term);
    if (this.#raft.leaderId !== NONE)
      this.#reads.submit(this.#raft.commitIndex, (context) => this.#raft.readIndex(context));
  }

  #processReady(ready: Ready): void {
    this.#send(ready.messages);
    this.#persist(ready);
    if (ready.snapshot !== undefined) {
      // The snapshot may cover in-flight proposals from this member, whose results would then never arrive.
      this.#proposals.rejectSubmitted('leader-lost');
      this.#snapshotter.restore(ready.snapshot);
    }
    this.#applier.apply(ready.committedEntries);
    this.#snapshotter.applied(ready.committedEntries);
    const { appliedIndex } = this.#raft;
    for (const readState of ready.readStates) this.#reads.answered(readState, appliedIndex);
    for (const { context, reason } of ready.rejectedProposals) this.#proposals.rejectContext(context, reason);
    this.#noteLeader(ready);
  }

  #persist(ready: Ready): void {
    const { wal } = this.#options;
    const { snapshot, entries, hardState } = ready;
    let written: Promise<void> | undefined;
    if (ready.mustSync) {
      written = wal.append({ reset: snapshot, entries, hardState });
    } else {
      // The commit index is only a hint, so it is written with the next append. Responses may still depend on in-flight writes.
      if (hardState !== undefined) wal.appendLazily({ hardState });
      written = wal.lastAppend;
    }
    if (written === undefined) {
      this.#persisted(ready);
      return;
    }
    written.then(
      () => this.#persisted(ready),
      (error: unknown) => this.#failWith(error),
    );
  }

  #persisted(ready: Ready): void {
    this.#drive(() => this.#raft.advance({ persisted: ready.id }));
    if (this.#isStopped) return;
    if (ready.snapshot !== undefined) this.#snapshotter.recorded(ready.snapshot);
    this.#send(ready.messagesAfterPersist);
    this.#wake();
  }

  #send(messages: readonly Message[]): void {
    if (messages.length === 0) return;
    const plain: Message[] = [];
    for (const message of messages) {
      if (message.type === 'MsgSnap') void this.#sendSnapshot(message);
      else plain.push(message);
    }
    for (const dropped of this.#options.transport.send(plain))
      if (dropped.type === 'MsgProp') this.#proposals.rejectContext(dropped.context, 'no-leader');
  }

  async #sendSnapshot(message: MsgSnap): Promise<void> {
    const { logger, transport } = this.#options;
    const { index } = message.snapshot;
    let ok = false;
    logger.info({ to: message.to.toString(16), index }, 'sending snapshot');
    try {
      await transport.sendSnapshot(message, this.#snapshotter.read(message.snapshot), { signal: this.#stop.signal });
      ok = true;
    } catch (error) {
      if (!this.#isStopped) logger.warn({ err: error, to: message.to.toString(16), index }, 'failed to send snapshot');
    }
    if (this.#isStopped) return;
    this.#raft.reportSnapshot(message.to, { ok });
    this.#wake();
  }

  async #receiveSnapshot(message: MsgSnap, content: AsyncIterable<Uint8Array>): Promise<void> {
    if (this.#isStopped || this.#snapshotter.isReceiving) throw new Error('not ready to receive a snapshot');
    const offer = (): void => {
      this.#step(message);
      this.#wake();
    };
    // A snapshot at or below the commit index is not saved. The Raft core just responds with its commit index.
    if (message.snapshot.index <= this.#raft.commitIndex) offer();
    else await this.#snapshotter.receive(content, message.snapshot, offer);
  }

  #noteLeader({ leaderId, term, role }: Ready): void {
    const before = this.#leader;
    const leading = role === 'leader';
    if (before.leaderId === leaderId && before.term === term && before.leading === leading) return;
    this.#leader = { leaderId, term, leading };
    const changed = before.leaderId !== leaderId || before.term !== term;
    if (changed) {
      if (leaderId !== NONE) this.#leaderChanges++;
      this.#reads.leaderChanged();
      // This read detects a new leader that lacks entries committed here, even if that leader never appends another entry.
      if (leaderId !== NONE && !leading) this.#reads.add(this.#stop.signal).catch(() => undefined);
      const leader = leaderId === NONE ? undefined : leaderId.toString(16);
      this.#options.logger.info({ leader, term, role }, 'leader changed');
    }
    if (before.leading !== leading || (leading && before.term !== term))
      this.#options.stateMachine.leadershipChanged?.(leading ? term : undefined);
    this.#leaderChange.resolve();
    this.#leaderChange = Promise.withResolvers<void>();
    this.#wake();
  }

  #membershipChanged(): void {
    const { membership, memberId, transport } = this.#options;
    transport.setPeers(membership.members.filter(({ id }) => id !== memberId));
    if (membership.isRemoved(memberId)) this.#removed();
  }

  #removed(): void {
    const { ports, tickMs, electionTicks, logger } = this.#options;
    if (this.#removalNoted || this.#isStopped) return;
    this.#removalNoted = true;
    logger.warn('this member was removed from the cluster, and will stop');
    ports.clock.after(REMOVED_STAY_ELECTIONS * electionTicks * tickMs, () => this.#failWith(new MemberRemovedError()));
  }

  /** Publishes this member's name and client URLs through the log, retrying until they are applied. */
  async #publishAttributes(): Promise<void> {
    const { memberId: id, name, clientUrls, membership, logger, ports, tickMs, electionTicks } = this.#options;
    while (!this.#isStopped) {
      const known = membership.get(id);
      if (known !== undefined && known.name === name && known.clientUrls.join() === clientUrls.join()) return;
      const attributes = { id, name, clientUrls };
      // A proposal that is lost on its way to the leader never resolves, so it needs a timeout.
      const timeout = new AbortController();
      const cancel = ports.clock.after(PUBLISH_ELECTIONS * electionTicks * tickMs, () => timeout.abort());
      try {
        const encode = (request: RequestId): Uint8Array => encodeAttributes(request, attributes);
        const published = this.#proposals.add('normal', encode, { signal: timeout.signal });
        this.#wake();
        await published;
        return;
      } catch (error) {
        // Publishing is idempotent, so unlike a command it is safe to retry.
        if (this.#isStopped) return;
        logger.debug({ err: error }, 'failed to publish member attributes, retrying');
        await ports.clock.sleep(tickMs, { signal: this.#stop.signal }).catch(() => undefined);
      } finally {
        cancel();
      }
    }
  }

  /** Stops the member permanently, after a fatal error or its removal from the cluster, and rejects all pending requests. */
  #failWith(error: unknown): void {
    if (this.#isStopped) return;
    assert(error !== undefined, 'a failure must have a cause');
    this.#failure = error instanceof Error ? error : new Error('member failed', { cause: error });
    if (error instanceof MemberRemovedError) this.#options.logger.warn(error.message);
    else this.#options.logger.fatal({ err: error }, 'member failed');
    this.#ticker.stop();
    this.#stop.abort();
    this.#proposals.rejectAll('storage', error);
    this.#reads.rejectAll('storage', error);
    this.#fail(this.#failure);
  }
}

function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
}
