import { randomBytes } from 'node:crypto';
import {
  EtcdError,
  isEtcdError,
  type LeaseGrantRequest,
  type LeaseGrantResponse,
  type LeaseKeepAliveResponse,
  type LeaseLeasesResponse,
  type LeaseRevokeResponse,
  type LeaseTimeToLiveResponse,
} from '@naru/etcd';
import { clusterTime, type Cancel, type Clock, type Logger } from '@naru/component';
import { refuseLeaseKeys } from '../state-machine/access.ts';
import type { AuthGuard, Credentials } from './auth-guard.ts';
import type { Proposer } from './proposer.ts';
import type { Quota } from './quota.ts';
import type { KvStateMachine } from '../state-machine/state-machine.ts';

/** etcd's maximum lease TTL in seconds, about 285 years. */
const TTL_MAX = 9_000_000_000;
/** Minimum pause between two checks for expired leases. It limits the rate of revocations and retries. */
const EXPIRY_CHECK_MS = 500;
/** Maximum number of expired leases revoked per check. */
const EXPIRY_BATCH = 500;

/** etcd's Lease service on one member, and the expiry of leases while this member is the leader. */
export class LeaseServer implements Disposable {
  readonly counters = { granted: 0, revoked: 0, renewed: 0, expired: 0 };
  readonly #proposer: Proposer;
  readonly #machine: KvStateMachine;
  readonly #quota: Quota;
  readonly #guard: AuthGuard;
  readonly #clock: Clock;
  readonly #ttlMin: number;
  readonly #logger: Logger;
  /** The term in which this member leads; undefined if it does not. */
  #term: number | undefined;
  #timer: { readonly atMs: number; readonly cancel: Cancel } | undefined;
  #revoking = false;

  constructor(options: {
    readonly proposer: Proposer;
    readonly machine: KvStateMachine;
    readonly quota: Quota;
    readonly guard: AuthGuard;
    readonly clock: Clock;
    /** Minimum TTL in seconds, so that a lease outlasts an election. */
    readonly ttlMin: number;
    readonly logger: Logger;
  }) {
    this.#proposer = options.proposer;
    this.#machine = options.machine;
    this.#quota = options.quota;
    this.#guard = options.guard;
    this.#clock = clusterTime(options.clock);
    this.#ttlMin = options.ttlMin;
    this.#logger = options.logger;
    this.#machine.leaseClock.onDeadline = (deadlineMs) => this.#checkAt(deadlineMs);
  }

  async grant(request: LeaseGrantRequest, credentials?: Credentials): Promise<LeaseGrantResponse> {
    if (request.ttl > TTL_MAX) throw new EtcdError('leaseTtlTooLarge');
    await this.#quota.checkAlarm();
    const id = request.id === undefined || request.id === 0n ? newLeaseId() : request.id;
    const ttl = Math.max(request.ttl, this.#ttlMin);
    const result = await this.#proposer.propose<'done'>({ type: 'leaseGrant', id, ttl }, credentials);
    this.counters.granted++;
    return { header: this.#proposer.header(result.revision), id, ttl };
  }

  async revoke(id: bigint, credentials?: Credentials): Promise<LeaseRevokeResponse> {
    const result = await this.#proposer.propose<'done'>({ type: 'leaseRevoke', id }, credentials);
    this.counters.revoked++;
    return { header: this.#proposer.header(result.revision) };
  }

  /** Renews a lease through the log, so that an acknowledged renewal survives a leader change. */
  async keepAlive(id: bigint): Promise<LeaseKeepAliveResponse> {
    const result = await this.#proposer.propose<'renewed'>({ type: 'leaseKeepAlive', id });
    if (result.ttl > 0) this.counters.renewed++;
    return { header: this.#proposer.header(result.revision), id, ttl: result.ttl };
  }

  async timeToLive(
    request: { readonly id: bigint; readonly keys: boolean },
    credentials?: Credentials,
  ): Promise<LeaseTimeToLiveResponse> {
    await this.#proposer.linearize();
    if (request.keys)
      await this.#guard.check(credentials, (context, info) => refuseLeaseKeys(context, info, request.id));
    const { store, leaseClock } = this.#machine;
    const { id } = request;
    const header = this.#proposer.header(store.revision);
    const lease = store.leases.get(id);
    if (lease === undefined) return { header, id, ttl: -1, grantedTtl: 0, keys: [] };
    const keys = request.keys ? Array.from(lease.keys).toSorted() : [];
    return {
      header,
      id,
      ttl: Math.floor((leaseClock.remainingMs(id, this.#clock.monotonic()) ?? 0) / 1000),
      grantedTtl: lease.ttl,
      keys: keys.map((key) => Buffer.from(key, 'latin1')),
    };
  }

  async leases(): Promise<LeaseLeasesResponse> {
    await this.#proposer.linearize();
    const { store } = this.#machine;
    return { header: this.#proposer.header(store.revision), leases: Array.from(store.leases.values(), ({ id }) => id) };
  }

  /** Starts or stops lease expiry, which runs only on the leader. `term` is undefined when this member is not the leader. */
  leadershipChanged(term: number | undefined): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#term = term;
    this.#checkAt(this.#machine.leaseClock.nextDeadlineMs());
  }

  [Symbol.dispose](): void {
    this.leadershipChanged(undefined);
  }

  /** Schedules a check for expired leases, unless an earlier one is scheduled. A running check schedules the next one itself. */
  #checkAt(atMs: number): void {
    const term = this.#term;
    if (term === undefined || this.#revoking || atMs >= (this.#timer?.atMs ?? Infinity)) return;
    this.#timer?.cancel();
    const delayMs = Math.max(0, atMs - this.#clock.monotonic());
    const cancel = this.#clock.after(delayMs, () => void this.#expire(term), { kind: 'expiry' });
    this.#timer = { atMs, cancel };
  }

  async #expire(term: number): Promise<void> {
    this.#timer = undefined;
    const earliestNextMs = this.#clock.monotonic() + EXPIRY_CHECK_MS;
    this.#revoking = true;
    try {
      const ids = this.#machine.leaseClock.expired(this.#clock.monotonic(), EXPIRY_BATCH);
      await Promise.all(
        ids.map(async (id) => {
          try {
            // `renewedIndex` and `term` keep a delayed proposal from revoking a lease that a keepalive or a new leader has reset.
            const renewedIndex = this.#machine.store.leases.get(id)?.renewedIndex ?? 0;
            await this.#proposer.propose({ type: 'leaseExpire', id, renewedIndex }, 'cluster', { term });
            this.counters.expired++;
          } catch (error) {
            if (isEtcdError(error, 'leaseNotFound')) this.#machine.leaseClock.remove(id);
            else throw error;
          }
        }),
      );
    } catch (error) {
      // The next check, or the next leader, retries.
      this.#logger.warn({ err: error }, 'failed to revoke expired leases');
    } finally {
      this.#revoking = false;
      this.#checkAt(Math.max(earliestNextMs, this.#machine.leaseClock.nextDeadlineMs()));
    }
  }
}

function newLeaseId(): bigint {
  return randomBytes(8).readBigUInt64BE() & (2n ** 63n - 1n) || 1n;
}
