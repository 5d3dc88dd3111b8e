import type { Cancel, Clock, Logger } from '@naru/component';
import { isEtcdError } from '@naru/etcd';
import type { Consensus, MemberInfo } from '../consensus.ts';
import { majority } from '../raft/quorum.ts';
import { every } from './every.ts';
import { hashForPeer, type ComparableHash } from '../state-machine/key-space-hash.ts';
import type { Proposer } from './proposer.ts';
import type { Alarm } from '../state-machine/snapshot.ts';
import type { CommandResult, KvStateMachine } from '../state-machine/state-machine.ts';

/** Delay before each hash request, which gives the peer time to apply the revision. */
const SETTLE_MS = 500;
/** Maximum number of hash requests to a lagging peer. */
const ATTEMPTS_MAX = 10;
/** Retry interval of the initial check, which waits for this member to catch up. */
const CAUGHT_UP_POLL_MS = 1000;
/** Maximum fraction of time that periodic checks spend hashing. A large store is therefore checked less often. */
export const HASHING_SHARE_MAX = 0.01;
/** Interval at which the leader looks for alarms of removed members. */
const REMOVED_POLL_MS = 2000;
/** The member ID of a CORRUPT alarm when hashes differ but none has a majority. */
const UNKNOWN_MEMBER = 0n;

export interface CorruptionCheckOptions {
  /** Upstream's `--experimental-initial-corrupt-check`. */
  readonly initial: boolean;
  /** Upstream's `--experimental-compact-hash-check-time`; undefined disables the check. */
  readonly compactHashCheckMs: number | undefined;
  /** Upstream's `--experimental-corrupt-check-time`; 0 disables the check. */
  readonly intervalMs: number;
  /** Fetches a peer's hash. @throws Error if the peer does not respond or cannot hash the revision */
  readonly peerHash: (peer: MemberInfo, revision: number) => Promise<ComparableHash>;
}

interface CorruptionCheckerOptions extends CorruptionCheckOptions {
  readonly consensus: Consensus<CommandResult>;
  readonly proposer: Proposer;
  readonly machine: KvStateMachine;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface MemberHash extends ComparableHash {
  readonly id: bigint;
  /** A learner may have copied its state from a corrupt member, so it does not count towards a majority. */
  readonly isLearner?: boolean;
}

function isComparable(a: ComparableHash, b: ComparableHash): boolean {
  return a.hashVersion === b.hashVersion && a.revision === b.revision && a.compactRevision === b.compactRevision;
}

/**
 * Returns the members whose hash differs from that of a majority of `voterCount`, or [0n] if hashes differ without a majority.
 * Only hashes with the first one's revision, compaction revision and hash version are compared.
 */
export function differingMembers(hashes: readonly MemberHash[], voterCount: number): readonly bigint[] {
  const [first] = hashes;
  const comparable = hashes.filter((each) => first !== undefined && isComparable(each, first));
  const byHash = Map.groupBy(comparable, ({ hash }) => hash);
  if (byHash.size <= 1) return [];
  const right = [...byHash.values()].find(
    (group) => group.filter(({ isLearner }) => isLearner !== true).length >= majority(voterCount),
  );
  if (right === undefined) return [UNKNOWN_MEMBER];
  return comparable.filter((each) => !right.includes(each)).map(({ id }) => id);
}

/**
 * Compares key-space hashes across members. Each member checks at startup, and the leader also checks after compactions and
 * periodically. A mismatch raises the CORRUPT alarm for the differing member, and the cluster then rejects writes. The leader
 * disarms the alarms of removed members.
 */
export class CorruptionChecker implements Disposable {
  readonly #options: CorruptionCheckerOptions;
  readonly #stop = new AbortController();
  readonly #timers: Cancel[] = [];
  #checkedCompactRevision: number;
  #running = false;
  #disarming = false;
  /** Periodic checks are skipped until this time, to stay within HASHING_SHARE_MAX. */
  #restUntilMs = 0;

  constructor(options: CorruptionCheckerOptions) {
    this.#options = options;
    const { machine, consensus, clock, initial, compactHashCheckMs, intervalMs } = options;
    this.#checkedCompactRevision = machine.store.compactRevision;
    if (initial) void this.#checkInitially();
    if (compactHashCheckMs !== undefined)
      this.#timers.push(
        every(clock, compactHashCheckMs, () => {
          const { compactRevision } = machine.store;
          if (!consensus.isLeader || compactRevision === this.#checkedCompactRevision) return;
          void this.check().then((done) => {
            if (done) this.#checkedCompactRevision = compactRevision;
          });
        }),
      );
    if (intervalMs > 0)
      this.#timers.push(
        every(clock, intervalMs, () => {
          if (consensus.isLeader && clock.monotonic() >= this.#restUntilMs) void this.check();
        }),
      );
    this.#timers.push(every(clock, REMOVED_POLL_MS, () => void this.#disarmRemoved()));
  }

  [Symbol.dispose](): void {
    this.#stop.abort();
    for (const cancel of this.#timers) cancel();
  }

  /** Compares the members' hashes. Resolves to whether the check completed, and never rejects. */
  async check(): Promise<boolean> {
    if (this.#running) return false;
    this.#running = true;
    const { logger } = this.#options;
    try {
      const hashes = await this.#hashes();
      const voters = this.#options.consensus.status().members.filter(({ isLearner }) => !isLearner);
      const differing = differingMembers(hashes, voters.length);
      for (const id of differing) await this.#alarm(id, hashes);
      // Once all voters have responded and one hash has a majority, the unattributed alarm is obsolete.
      const isComplete = voters.length > 1 && voters.every(({ id }) => hashes.some((each) => each.id === id));
      if (isComplete && !differing.includes(UNKNOWN_MEMBER))
        await this.#disarm(({ memberId, alarm }) => memberId === UNKNOWN_MEMBER && alarm === 'CORRUPT');
      return true;
    } catch (error) {
      if (!this.#stop.signal.aborted) logger.warn({ err: error }, 'failed to compare key-space hashes');
      return false;
    } finally {
      this.#running = false;
    }
  }

  async #disarmRemoved(): Promise<void> {
    const { consensus, machine, logger } = this.#options;
    if (this.#disarming || !consensus.isLeader || machine.alarms.length === 0) return;
    this.#disarming = true;
    try {
      await this.#disarm(({ memberId }) => consensus.wasRemoved?.(memberId) === true);
    } catch (error) {
      if (!this.#stop.signal.aborted) logger.warn({ err: error }, 'failed to disarm the alarm of a removed member');
    } finally {
      this.#disarming = false;
    }
  }

  /** Disarms alarms through ordinary alarm commands, so that every member applies the change. */
  async #disarm(matches: (alarm: Alarm) => boolean): Promise<void> {
    const { machine, proposer, logger } = this.#options;
    for (const { memberId, alarm } of machine.alarms.filter(matches)) {
      await proposer.propose({ type: 'alarm', activate: false, memberId, alarm }, 'cluster');
      logger.info({ member: memberId.toString(16), alarm }, 'alarm disarmed');
    }
  }

  async #checkInitially(): Promise<void> {
    const { proposer, clock } = this.#options;
    const { signal } = this.#stop;
    for (;;) {
      try {
        await clock.sleep(CAUGHT_UP_POLL_MS, { signal });
        // Catch up with the leader first, or there would be nothing to compare.
        await proposer.linearize();
        if (signal.aborted || (await this.check())) return;
      } catch {
        if (signal.aborted) return;
      }
    }
  }

  async #hashes(): Promise<readonly MemberHash[]> {
    const { consensus, machine, clock } = this.#options;
    const { memberId, members } = consensus.status();
    const startedMs = clock.monotonic();
    const own = await hashForPeer(machine.store, machine.store.revision, () => this.#options.clock.monotonic());
    this.#restUntilMs = startedMs + (clock.monotonic() - startedMs) / HASHING_SHARE_MAX;
    const isLearner = members.some((each) => each.id === memberId && each.isLearner);
    const others = members.filter(({ id, name }) => id !== memberId && name !== '');
    const hashes = await Promise.all(others.map(async (each) => await this.#hashOf(each, own)));
    return [{ id: memberId, isLearner, ...own }, ...hashes.filter((each) => each !== undefined)];
  }

  /** Fetches a peer's hash; undefined if the peer is down, lags too long, or has a hash that is not comparable with `own`. */
  async #hashOf(peer: MemberInfo, own: ComparableHash): Promise<MemberHash | undefined> {
    const { peerHash, clock, logger } = this.#options;
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      await clock.sleep(SETTLE_MS, { signal: this.#stop.signal });
      try {
        const answer = await peerHash(peer, own.revision);
        // The peer has applied the revision, but not yet this member's latest compaction.
        if (answer.compactRevision < own.compactRevision) continue;
        return isComparable(answer, own) ? { id: peer.id, isLearner: peer.isLearner, ...answer } : undefined;
      } catch (error) {
        if (isEtcdError(error, 'futureRevision')) continue;
        logger.debug({ err: error, peer: peer.id.toString(16) }, 'failed to get hash from peer');
        return undefined;
      }
    }
    return undefined;
  }

  async #alarm(memberId: bigint, hashes: readonly MemberHash[]): Promise<void> {
    const { machine, proposer, logger } = this.#options;
    const told = hashes.map(({ id, hash, revision }) => ({ member: id.toString(16), hash, revision }));
    logger.error({ member: memberId.toString(16), hashes: told }, 'data corruption detected: key-space hashes differ');
    if (machine.alarms.some((each) => each.alarm === 'CORRUPT' && each.memberId === memberId)) return;
    await proposer.propose({ type: 'alarm', activate: true, memberId, alarm: 'CORRUPT' }, 'cluster');
  }
}
