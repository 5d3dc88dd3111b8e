import { formatMicroTime, isNotFound, leases, StatusError, type Lease } from '@naru/api';
import { backoffMs, leaderStatus, systemClock, type Clock, type Logger, type Registry } from '@naru/component';
import type { Client } from './client.ts';
import { RestClient, type RestClientOptions } from './rest-client.ts';

export interface LeaderElectorOptions {
  /** A dedicated client, created with `newLeaderElectionClient`. */
  readonly client: Client;
  readonly namespace: string;
  readonly name: string;
  /** This candidate's holder identity, which must be unique among all candidates. */
  readonly identity: string;
  /** How long candidates wait after the last observed renewal before they take over; default 15 s. */
  readonly leaseDurationMs?: number;
  /** How long the leader retries renewing before it steps down. Must be less than the lease duration; default 10 s. */
  readonly renewDeadlineMs?: number;
  /** Interval between attempts to acquire or renew the Lease; default 2 s. */
  readonly retryPeriodMs?: number;
  readonly logger: Logger;
  readonly clock?: Clock;
  readonly random?: () => number;
  /** Receives `leader_election_master_status`. */
  readonly registry?: Registry | undefined;
}

export type LeaseTimes = Required<Pick<LeaderElectorOptions, 'leaseDurationMs' | 'renewDeadlineMs' | 'retryPeriodMs'>>;

/** Upstream's default leader election durations. */
export const defaultLeaseTimes: LeaseTimes = { leaseDurationMs: 15_000, renewDeadlineMs: 10_000, retryPeriodMs: 2000 };
const TIMEOUT_MS_MIN = 1000;
/** Hedged requests per renew deadline. Many are needed: if one of two API servers has lost its store, half of them fail. */
const TRIES_PER_DEADLINE = 20;

type LeaseCall = (signal: AbortSignal) => Promise<Lease>;

/**
 * Creates a dedicated client for leader election, so that renewals do not queue behind other requests. Its timeout leaves time to
 * retry over a new connection within the renew deadline.
 */
export function newLeaderElectionClient(
  options: RestClientOptions,
  { renewDeadlineMs = defaultLeaseTimes.renewDeadlineMs }: Pick<LeaderElectorOptions, 'renewDeadlineMs'> = {},
): RestClient {
  const userAgent = `${options.userAgent ?? 'naru'}/leader-election`;
  return new RestClient({
    ...options,
    userAgent,
    // Keep connections alive until a server fails: after a server stops, a new connection would queue behind all reconnecting
    // clients.
    leavesFailingServer: true,
    connections: TRIES_PER_DEADLINE,
    timeoutMs: Math.max(TIMEOUT_MS_MIN, renewDeadlineMs / 2),
  });
}

/** Maximum factor by which jitter stretches the retry period; the value is upstream's JitterFactor. */
const JITTER = 1.2;
/** Backoff after a failed Lease request, as during cluster startup. It grows up to the retry period. */
const UNANSWERED_BACKOFF = { baseMs: 100, factor: 1.5 };

export function whyInvalidLeaseTimes({
  leaseDurationMs,
  renewDeadlineMs,
  retryPeriodMs,
}: LeaseTimes): string | undefined {
  if (leaseDurationMs <= renewDeadlineMs) return 'the lease duration must be greater than the renew deadline';
  if (renewDeadlineMs <= retryPeriodMs * JITTER)
    return 'the renew deadline must be greater than 1.2 times the retry period';
  return undefined;
}

/**
 * Lease-based leader election, as in client-go: the holder leads for as long as it renews the Lease. Clock skew is tolerated,
 * because a candidate measures the lease duration on its own monotonic clock from when it saw the Lease change.
 */
export class LeaderElector {
  readonly #options: LeaderElectorOptions;
  readonly #clock: Clock;
  readonly #leaseDurationMs: number;
  readonly #renewDeadlineMs: number;
  readonly #retryPeriodMs: number;
  readonly #status: ReturnType<typeof leaderStatus> | undefined;
  #observed: Lease | undefined;
  #observedMs = 0;

  constructor(options: LeaderElectorOptions) {
    this.#options = options;
    this.#clock = options.clock ?? systemClock;
    this.#leaseDurationMs = options.leaseDurationMs ?? defaultLeaseTimes.leaseDurationMs;
    this.#renewDeadlineMs = options.renewDeadlineMs ?? defaultLeaseTimes.renewDeadlineMs;
    this.#retryPeriodMs = options.retryPeriodMs ?? defaultLeaseTimes.retryPeriodMs;
    const invalid = whyInvalidLeaseTimes({
      leaseDurationMs: this.#leaseDurationMs,
      renewDeadlineMs: this.#renewDeadlineMs,
      retryPeriodMs: this.#retryPeriodMs,
    });
    if (invalid !== undefined) throw new RangeError(invalid);
    this.#status = options.registry && leaderStatus(options.registry, options.name);
  }

  /** The last observed holder of the Lease; '' if none is known. */
  get leader(): string {
    return this.#observed?.spec?.holderIdentity ?? '';
  }

  get isLeader(): boolean {
    return this.leader === this.#options.identity && !this.#isExpired();
  }

  /**
   * Waits to become the leader, then runs `lead` with a signal that aborts when leadership is lost or `signal` aborts. Resolves
   * after `lead` has returned: with 'lost' if another candidate may be leading (`run` can then be called again), or otherwise
   * with 'stopped', after releasing the Lease.
   */
  async run(lead: (signal: AbortSignal) => Promise<void>, signal: AbortSignal): Promise<'lost' | 'stopped'> {
    const { logger, identity, name } = this.#options;
    if (!(await this.#acquire(signal))) return 'stopped';
    logger.info({ identity, lease: name }, 'became leader');
    this.#status?.set(1);
    const term = new AbortController();
    const leading = lead(AbortSignal.any([signal, term.signal]));
    // The term ends when the Lease is lost, `signal` aborts, or `lead` returns or fails.
    const renewing = this.#renew(AbortSignal.any([signal, term.signal]));
    const ended = await Promise.race([
      renewing,
      leading.then(
        () => 'returned' as const,
        (error: unknown) => ({ error }),
      ),
    ]);
    if (ended === 'lost') logger.warn({ identity, lease: name }, 'leadership lost');
    this.#status?.set(0);
    term.abort(new Error('leadership ended'));
    await renewing;
    if (ended === 'lost') {
      await leading.catch(() => {});
      return 'lost';
    }
    try {
      await leading;
    } finally {
      await this.#release();
    }
    return 'stopped';
  }

  async #acquire(signal: AbortSignal): Promise<boolean> {
    const random = this.#options.random ?? Math.random;
    let failures = 0;
    while (!signal.aborted) {
      const result = await this.#tryAcquireOrRenew(signal);
      if (result === 'held') return true;
      if (result === 'taken') failures = 0;
      const pauseMs =
        result === 'taken'
          ? this.#retryPeriodMs
          : backoffMs(failures++, { ...UNANSWERED_BACKOFF, maxMs: this.#retryPeriodMs });
      await this.#clock.sleep(pauseMs * (1 + (JITTER - 1) * random()), { signal }).catch(() => {});
    }
    return false;
  }

  /** Renews the Lease until leadership is lost ('lost') or the signal aborts ('stopped'). */
  async #renew(signal: AbortSignal): Promise<'lost' | 'stopped'> {
    let renewedMs = this.#clock.monotonic();
    let startedMs = renewedMs;
    for (;;) {
      // The retry period runs from the start of the previous attempt, so a slow attempt is followed immediately.
      const pauseMs = Math.max(0, startedMs + this.#retryPeriodMs - this.#clock.monotonic());
      await this.#clock.sleep(pauseMs, { signal }).catch(() => {});
      if (signal.aborted) return 'stopped';
      const leftMs = this.#renewDeadlineMs - (this.#clock.monotonic() - renewedMs);
      if (leftMs <= 0) return 'lost';
      const deadline = new AbortController();
      const cancel = this.#clock.after(leftMs, () => deadline.abort(new Error('renew deadline exceeded')));
      startedMs = this.#clock.monotonic();
      const result = await this.#tryAcquireOrRenew(AbortSignal.any([signal, deadline.signal]));
      cancel();
      if (result === 'held') renewedMs = startedMs;
      else if (!signal.aborted && this.leader !== '' && this.leader !== this.#options.identity) return 'lost';
    }
  }

  async #tryAcquireOrRenew(signal: AbortSignal): Promise<'held' | 'taken' | 'unanswered'> {
    try {
      return (await this.#tryOnce(signal)) ? 'held' : 'taken';
    } catch (error) {
      if (!signal.aborted)
        this.#options.logger.debug({ err: error, lease: this.#options.name }, 'failed to acquire or renew the lease');
      return 'unanswered';
    }
  }

  async #tryOnce(signal: AbortSignal): Promise<boolean> {
    const { client, namespace, name, identity } = this.#options;
    const now = formatMicroTime(this.#clock.now());
    const spec = {
      holderIdentity: identity,
      leaseDurationSeconds: Math.ceil(this.#leaseDurationMs / 1000),
      acquireTime: now,
      renewTime: now,
      leaseTransitions: 0,
    };
    const { isLeader } = this;
    const ask = async (call: LeaseCall): Promise<Lease> => await (isLeader ? this.#hedge(call, signal) : call(signal));
    const update = async (lease: Lease): Promise<void> =>
      this.#observe(await ask(async (signal) => await client.update(leases, lease, { namespace, signal })));
    // Fast path: the leader updates its cached Lease without a GET. The resourceVersion check detects other writers.
    if (isLeader && this.#observed?.spec !== undefined) {
      const { acquireTime, leaseTransitions } = this.#observed.spec;
      const renewed = { ...this.#observed, spec: { ...spec, ...defined({ acquireTime, leaseTransitions }) } };
      try {
        await update(renewed);
        return true;
      } catch {
        // Another candidate, or an earlier attempt whose response was lost, may have updated the Lease. Read it again.
      }
    }
    let stored: Lease;
    try {
      stored = await ask(async (signal) => await client.get(leases, name, { namespace, signal }));
    } catch (error) {
      if (!isNotFound(error)) throw error;
      const metadata = { name, namespace };
      const lease: Lease = { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata, spec };
      this.#observe(await client.create(leases, lease, { namespace, signal }));
      return true;
    }
    if (stored.metadata.resourceVersion !== this.#observed?.metadata.resourceVersion) this.#observe(stored);
    const held = this.leader === identity;
    if (!held && this.leader !== '' && !this.#isExpired()) return false;
    const transitions = stored.spec?.leaseTransitions ?? 0;
    const taken = {
      ...stored,
      spec: {
        ...spec,
        ...(held ? defined({ acquireTime: stored.spec?.acquireTime }) : {}),
        leaseTransitions: held ? transitions : transitions + 1,
      },
    };
    await update(taken);
    return true;
  }

  /**
   * Hedges a request: repeats it at intervals until one succeeds, fails with a 4xx status, or the signal aborts. Each attempt
   * uses another connection, which may reach a healthy server. The resourceVersion check lets at most one write succeed.
   */
  async #hedge(call: LeaseCall, signal: AbortSignal): Promise<Lease> {
    signal.throwIfAborted();
    const answered = Promise.withResolvers<Lease>();
    const done = new AbortController();
    signal.addEventListener('abort', () => answered.reject(signal.reason), { signal: done.signal });
    let cancel: () => void = () => undefined;
    const ask = (): void => {
      cancel = this.#clock.after(this.#renewDeadlineMs / TRIES_PER_DEADLINE, ask);
      call(AbortSignal.any([signal, done.signal])).then(answered.resolve, (error: unknown) => {
        if (error instanceof StatusError && error.code < 500) answered.reject(error);
      });
    };
    ask();
    try {
      return await answered.promise;
    } finally {
      cancel();
      done.abort();
    }
  }

  /** Releases the Lease, so that another candidate need not wait for it to expire. */
  async #release(): Promise<void> {
    const { client, namespace, name, identity, logger } = this.#options;
    if (!this.isLeader) return;
    const now = formatMicroTime(this.#clock.now());
    const spec = {
      holderIdentity: '',
      leaseDurationSeconds: 1,
      acquireTime: now,
      renewTime: now,
    };
    const deadline = new AbortController();
    const cancel = this.#clock.after(this.#renewDeadlineMs, () => deadline.abort(new Error('deadline exceeded')));
    try {
      // Read the Lease first, because an aborted renewal may still have been stored.
      const options = { namespace, signal: deadline.signal };
      const stored = await client.get(leases, name, options);
      if (stored.spec?.holderIdentity !== identity) return;
      const { leaseTransitions = 0 } = stored.spec;
      this.#observe(await client.update(leases, { ...stored, spec: { ...spec, leaseTransitions } }, options));
    } catch (error) {
      logger.warn({ err: error, lease: name }, 'failed to release the lease');
    } finally {
      cancel();
    }
  }

  #observe(lease: Lease): void {
    this.#observed = lease;
    this.#observedMs = this.#clock.monotonic();
  }

  /** Whether the observed Lease has expired. Its own leaseDurationSeconds takes precedence over this candidate's setting. */
  #isExpired(): boolean {
    const seconds = this.#observed?.spec?.leaseDurationSeconds;
    const durationMs = seconds === undefined ? this.#leaseDurationMs : seconds * 1000;
    return this.#clock.monotonic() - this.#observedMs >= durationMs;
  }
}

/** Returns a copy without the undefined fields. */
function defined<T extends object>(fields: T): { [K in keyof T]?: Exclude<T[K], undefined> } {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as {
    [K in keyof T]?: Exclude<T[K], undefined>;
  };
}
