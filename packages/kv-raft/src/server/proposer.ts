import type { Clock } from '@naru/component';
import { EtcdError, type ResponseHeader, type ServerErrorCode } from '@naru/etcd';
import {
  ConsensusError,
  type Consensus,
  type ConsensusErrorCode,
  type MemberInfo,
  type MembershipChange,
} from '../consensus.ts';
import { CommandEncoder, type Command, type Origin } from '../state-machine/command.ts';
import type { AuthGuard, Credentials } from './auth-guard.ts';
import { Deadlines } from './deadlines.ts';
import type { CommandResult } from '../state-machine/state-machine.ts';

const serverCodes = {
  'no-leader': 'noLeader',
  'leader-lost': 'leaderChanged',
  timeout: 'timeout',
  'too-many-requests': 'tooManyRequests',
  stopped: 'stopped',
  storage: 'stopped',
} as const satisfies Record<ConsensusErrorCode, ServerErrorCode>;

/** Retry interval while there is no leader, until the request's deadline. */
const NO_LEADER_RETRY_MS = 20;

interface ProposerOptions {
  readonly consensus: Consensus<CommandResult>;
  /** How long a request may wait for consensus. */
  readonly requestTimeoutMs: number;
  /** Larger commands are refused. */
  readonly requestBytesMax: number;
  readonly guard: AuthGuard;
  readonly clock: Clock;
}

type Applied = Exclude<CommandResult, { readonly type: 'error' }>;

/** The services' entry point to consensus. It adds deadlines to proposals and linearizable reads, and maps errors to etcd's. */
export class Proposer implements Disposable {
  readonly #consensus: Consensus<CommandResult>;
  readonly #deadlines: Deadlines;
  readonly #encoder = new CommandEncoder();
  readonly #requestBytesMax: number;
  readonly #guard: AuthGuard;
  readonly #clock: Clock;
  pending = 0;
  failed = 0;
  readIndexesFailed = 0;

  constructor(options: ProposerOptions) {
    this.#consensus = options.consensus;
    this.#requestBytesMax = options.requestBytesMax;
    this.#guard = options.guard;
    this.#clock = options.clock;
    this.#deadlines = new Deadlines({
      clock: options.clock,
      timeoutMs: options.requestTimeoutMs,
      reason: () => new ConsensusError('timeout'),
    });
  }

  /**
   * Proposes `command` on behalf of a client's `credentials` or of the cluster itself, and resolves with the result once this
   * member has applied it. With `term`, it proposes only while this member is the leader in that term.
   * @throws EtcdError if the command is rejected or cannot be replicated
   */
  async propose<T extends Applied['type']>(
    command: Command,
    credentials?: Credentials | 'cluster',
    options: { readonly term?: number } = {},
  ): Promise<Extract<Applied, { readonly type: T }>> {
    this.pending++;
    try {
      for (let revision = -1; ;) {
        let origin: Origin = 'anonymous';
        if (credentials === 'cluster') origin = 'cluster';
        else if (this.#guard.enabled) origin = (await this.#guard.infoOf(credentials)) ?? 'anonymous';
        const result = await this.#proposeOnce(command, origin, options.term);
        if (result.type !== 'error') return result as Extract<Applied, { readonly type: T }>;
        // The auth store changed between authentication and apply. The command had no effect, so authenticate again and retry.
        if (result.code !== 'authOldRevision' || typeof origin !== 'object' || origin.revision <= revision)
          throw new EtcdError(result.code);
        revision = origin.revision;
      }
    } catch (error) {
      this.failed++;
      throw error;
    } finally {
      this.pending--;
    }
  }

  #proposeOnce(command: Command, origin: Origin, term: number | undefined): Promise<CommandResult> {
    const data = this.#encoder.encode(command, origin);
    if (data.length > this.#requestBytesMax) throw new EtcdError('requestTooLarge');
    return this.#withLeader((signal) => this.#consensus.propose(data, { signal, term }));
  }

  /** Resolves when this member has applied everything that was committed at the time of the call (ReadIndex). */
  async linearize(): Promise<void> {
    try {
      await this.#withLeader((signal) => this.#consensus.readIndex({ signal }));
    } catch (error) {
      this.readIndexesFailed++;
      throw error;
    }
  }

  /** Proposes a membership change. @throws MembershipError if it is rejected; EtcdError if it cannot be replicated */
  async changeMembership(change: MembershipChange): Promise<MemberInfo> {
    return await this.#withLeader(async (signal) => await this.#consensus.changeMembership(change, { signal }));
  }

  /** Builds the response header for a request that was applied or read at `revision`. */
  header(revision: number): ResponseHeader {
    const { clusterId, memberId, term } = this.#consensus.status();
    return { clusterId, memberId, revision, raftTerm: term };
  }

  [Symbol.dispose](): void {
    this.#deadlines[Symbol.dispose]();
  }

  /** Retries `attempt` while there is no leader, which is safe because nothing was submitted. All other errors are final. */
  async #withLeader<T>(attempt: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const signal = this.#deadlines.signal();
    for (;;) {
      try {
        return await attempt(signal);
      } catch (error) {
        if (!(error instanceof ConsensusError)) throw error;
        if (error.code !== 'no-leader' || signal.aborted)
          throw new EtcdError(serverCodes[error.code], { cause: error });
        await this.#clock.sleep(NO_LEADER_RETRY_MS);
        if (signal.aborted) throw new EtcdError('noLeader', { cause: error });
      }
    }
  }
}
