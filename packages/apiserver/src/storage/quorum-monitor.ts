import { startTimeout, type Cancel, type Clock } from '@naru/component';
import { EtcdError, isEtcdError, type EtcdErrorCode } from '@naru/etcd';
import type { MemberCount } from '@naru/etcd-client';

/** Members are probed while a call has been pending for this long, and at this interval. */
const PROBE_INTERVAL_MS = 1000;
/** Time without quorum that counts as an outage. It exceeds a leader election with a split vote, or a member's restart. */
const OUTAGE_MS = 4000;

/** Error codes that a loss of quorum can cause. */
const lossCodes: ReadonlySet<EtcdErrorCode> = new Set([
  'unavailable',
  'unknownFate',
  'noLeader',
  'leaderChanged',
  'timeout',
  'timeoutDueToLeaderFail',
  'timeoutDueToConnectionLost',
]);

const isMajorityDown = ({ members, down }: MemberCount): boolean => members - down <= members / 2;

interface StoreCount extends MemberCount {
  /** Whether any call has succeeded yet. If not, the members may still be starting. */
  readonly hasServed: boolean;
}

function describeLoss(count: StoreCount): string {
  const { members, down, hasServed } = count;
  if (!isMajorityDown(count))
    return 'the store has no quorum: its members cannot elect a leader; check the network between them';
  return hasServed
    ? `${down} of ${members} members of the store are down, so it has no quorum; start them again`
    : `waiting for the store to start: ${members - down} of ${members} members respond`;
}

/** The store has no quorum. The code is `unknownFate` for a write that may still be applied, and otherwise `unavailable`. */
export class QuorumLostError extends EtcdError {
  /** The loss has outlasted any election, so an immediate retry is pointless. */
  readonly isOutage: boolean;

  constructor(
    count: StoreCount,
    options: { readonly isFateUnknown: boolean; readonly isOutage: boolean; readonly cause?: unknown },
  ) {
    const { isFateUnknown, isOutage, cause } = options;
    const problem = describeLoss(count);
    const fate = isFateUnknown ? '. This write may still be applied when quorum returns' : '';
    super(isFateUnknown ? 'unknownFate' : 'unavailable', { message: `${problem}${fate}`, cause });
    this.isOutage = isOutage;
  }
}

interface PendingCall {
  readonly effect: 'read' | 'write';
  readonly startedMs: number;
  readonly reject: (error: unknown) => void;
}

interface Suspicion {
  /** Whether a probe has found no quorum. */
  isConfirmed: boolean;
  /** Whether `OUTAGE_MS` have passed. */
  isOverdue: boolean;
  readonly cancel: Cancel;
}

/**
 * Distinguishes a store outage from a leader election. Calls wait during an election. Once probes have found no quorum for
 * `OUTAGE_MS`, pending calls are rejected, and new calls fail without being sent until a probe finds quorum again.
 */
export class QuorumMonitor implements Disposable {
  readonly #countMembers: () => Promise<MemberCount>;
  readonly #clock: Clock;
  /** In-flight calls, oldest first. */
  readonly #pending = new Set<PendingCall>();
  /** Lasts from the start of a probe until a call succeeds or a probe finds quorum. */
  #suspicion: Suspicion | undefined;
  #probing: Promise<MemberCount> | undefined;
  #cancelTimer: Cancel | undefined;
  #hasServed = false;
  #isDisposed = false;

  constructor(countMembers: () => Promise<MemberCount>, clock: Clock) {
    this.#countMembers = countMembers;
    this.#clock = clock;
  }

  /** Runs a call that needs quorum. @throws QuorumLostError, or the call's own error if the store has quorum. */
  async guard<T>(effect: PendingCall['effect'], call: () => Promise<T>): Promise<T> {
    // A probe that began before this call may have missed the return of quorum, which the caller may have seen elsewhere.
    if (this.#isOutage()) await this.#probing;
    if (this.#isOutage()) {
      const count = await this.#probe();
      if (this.#isOutage()) throw new QuorumLostError(count, { isFateUnknown: false, isOutage: true });
    }
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const pending = { effect, startedMs: this.#clock.monotonic(), reject };
    this.#pending.add(pending);
    this.#watch();
    call().then(
      (result) => {
        this.#pending.delete(pending);
        this.#hasServed = true;
        this.#clearSuspicion();
        resolve(result);
      },
      async (error: unknown) => {
        if (this.#pending.delete(pending)) reject(await this.#explain(error));
      },
    );
    return await promise;
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#clearSuspicion();
    this.#cancelTimer?.();
  }

  #isOutage(): boolean {
    return this.#suspicion?.isConfirmed === true && this.#suspicion.isOverdue;
  }

  #suspect(): Suspicion {
    const onTimeout = (): void => {
      this.#suspect().isOverdue = true;
      void this.#rejectInOutage();
    };
    this.#suspicion ??= {
      isConfirmed: false,
      isOverdue: false,
      cancel: startTimeout(OUTAGE_MS, onTimeout, this.#clock),
    };
    return this.#suspicion;
  }

  #clearSuspicion(): void {
    this.#suspicion?.cancel();
    this.#suspicion = undefined;
  }

  async #explain(error: unknown): Promise<unknown> {
    if (!isEtcdError(error) || !lossCodes.has(error.code)) return error;
    const count = await this.#probe();
    const isOutage = this.#isOutage();
    if (!isOutage && !isMajorityDown(count)) return error;
    return new QuorumLostError(count, { isFateUnknown: error.code === 'unknownFate', isOutage, cause: error });
  }

  /** Concurrent callers share one probe. */
  async #probe(): Promise<StoreCount> {
    this.#suspect();
    this.#probing ??= this.#countMembers().then((count) => {
      this.#probing = undefined;
      if (this.#isDisposed || (count.hasLeader && !isMajorityDown(count))) this.#clearSuspicion();
      else this.#suspect().isConfirmed = true;
      return count;
    });
    return { ...(await this.#probing), hasServed: this.#hasServed };
  }

  /** Arms the probe timer. All calls share one timer, because most finish within a millisecond. */
  #watch(): void {
    if (this.#cancelTimer !== undefined || this.#isDisposed || this.#pending.size === 0) return;
    this.#cancelTimer = this.#clock.after(PROBE_INTERVAL_MS, () => {
      void this.#rejectInOutage().finally(() => {
        this.#cancelTimer = undefined;
        this.#watch();
      });
    });
  }

  async #rejectInOutage(): Promise<void> {
    const [oldest] = this.#pending;
    if (oldest === undefined || this.#clock.monotonic() - oldest.startedMs < PROBE_INTERVAL_MS) return;
    const count = await this.#probe();
    if (!this.#isOutage()) return;
    for (const { effect, reject } of this.#pending)
      reject(new QuorumLostError(count, { isFateUnknown: effect === 'write', isOutage: true }));
    this.#pending.clear();
  }
}
