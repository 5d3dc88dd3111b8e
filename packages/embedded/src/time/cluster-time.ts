import { parseDuration, UsageError, type Clock, type Environment } from '@naru/component';
import type { Version } from '@naru/kv-raft';
import type { OperationQueue } from '../operation-queue.ts';
import { Activity } from './activity.ts';
import { Changes } from './changes.ts';
import { componentClocks, type ComponentClocks } from './component-clocks.ts';
import { SeededRandomness } from './seeded-randomness.ts';
import { isPeriodic, Timeline, type Motion, type Timer } from './timeline.ts';

/** The default limit for settling, in real time. */
const SETTLE_TIMEOUT_MS = 30_000;
/** A cluster with a retry this close has not settled. The longest batching delay, the Job controller's, is one second. */
const SHORT_RETRY_MS = 1000;
/** Enough rounds for a work queue's backoff to outgrow SHORT_RETRY_MS twice. It ends retries whose delay does not grow. */
const RETRY_ROUNDS_MAX = 16;
/** RFC 3339 timestamps have four digits for the year. */
const TIME_MS_MAX = Date.UTC(9999, 0, 1);

const isShortRetry = ({ kind, delayMs }: Timer): boolean => kind === 'retry' && delayMs <= SHORT_RETRY_MS;

const DAY_MS = 86_400_000;

/**
 * Converts milliseconds, or a Go duration that may begin with days, such as `1d12h`, to whole milliseconds.
 * @throws UsageError if it is invalid or negative.
 */
export function durationMs(duration: unknown): number {
  const ms = typeof duration === 'string' ? parseWithDays(duration) : duration;
  if (typeof ms === 'number' && Number.isFinite(ms) && ms >= 0) return Math.round(ms);
  const shown = typeof duration === 'string' ? JSON.stringify(duration) : String(duration);
  throw new UsageError(
    `invalid duration ${shown}: use milliseconds or a string such as "90s", "1h30m" or "2d"; it must not be negative`,
  );
}

function parseWithDays(text: string): number | undefined {
  const [, days, rest = ''] = /^(\d+(?:\.\d+)?)d(\d.*)?$/u.exec(text) ?? [];
  if (days === undefined) return parseDuration(text);
  const restMs = rest === '' ? 0 : parseDuration(rest);
  return restMs === undefined ? undefined : Number(days) * DAY_MS + restMs;
}

export interface TimeOptions {
  /** Whether cluster time also passes at real speed. Default: `flowing`. */
  readonly time?: 'flowing' | 'frozen' | undefined;
  /** Replaces the environment's random numbers and UUIDs. */
  readonly seed?: number | undefined;
}

export interface SettleOptions {
  /** The limit in real time, in milliseconds or as a duration string. */
  readonly timeout?: number | string | undefined;
}

/** A program outside the cluster whose timers follow cluster time. Times are in milliseconds since the epoch. */
export interface TimeParticipant {
  idle(): Promise<unknown>;
  nextTimer(): Promise<number | undefined>;
  advanceTo(ms: number): Promise<unknown>;
}

/** How far a wait has moved frozen time. */
export interface FrozenWait {
  readonly timeoutMs: number;
  movedMs: number;
  /** The part of `movedMs` for which periodic work was the only reason. */
  guessedMs: number;
}

/** Cluster time at the moment of a change, and whether it passes at real speed from then on. */
export interface ClockReading {
  readonly nowMs: number;
  readonly isFlowing: boolean;
}

/** The clocks and randomness of one cluster, and the operations that move its time. */
export class ClusterTime implements Disposable {
  readonly #environment: Environment;
  readonly #operations: OperationQueue;
  readonly #mode: Motion;
  readonly #timeline: Timeline;
  readonly #activity: Activity;
  readonly #clocks: ComponentClocks;
  readonly #randomness: SeededRandomness | undefined;
  readonly #changes = new Changes(() => this.now());
  readonly #participants = new Set<TimeParticipant>();
  readonly #listeners = new Set<(reading: ClockReading) => void>();
  readonly #stop = new AbortController();
  /** Whether a short retry has used up its rounds. While it goes on, each retry is a stop of its own. */
  #hasEndlessRetry = false;

  /** Time flows until `start`. @throws UsageError for an invalid option. */
  constructor({ time = 'flowing', seed }: TimeOptions, environment: Environment, operations: OperationQueue) {
    if (!['flowing', 'frozen'].includes(time))
      throw new UsageError(`time must be "flowing" or "frozen", not ${JSON.stringify(time)}`);
    if (seed !== undefined && !Number.isSafeInteger(seed)) throw new UsageError('seed must be an integer');
    this.#environment = environment;
    this.#operations = operations;
    this.#mode = time;
    this.#timeline = new Timeline(environment.clock);
    this.#activity = new Activity(environment.clock);
    this.#clocks = componentClocks(environment.clock, this.#timeline, this.#activity);
    this.#randomness = seed === undefined ? undefined : new SeededRandomness(seed);
  }

  /** The parts of a component's Environment that concern time and randomness. */
  environmentOf(component: string): { readonly clock: Clock } & Partial<Environment> {
    const isServer = component === 'kv' || component === 'apiserver';
    return { clock: isServer ? this.#clocks.server : this.#clocks.client, ...this.#randomness?.of(component) };
  }

  /** Call it once the cluster is usable. */
  async start(hasKubelet: (name: string) => boolean): Promise<void> {
    this.#changes.start(hasKubelet);
    // The start depends on real timing. Let it finish, so that it has no effect on what follows.
    this.#setMotion(this.#mode);
    this.#timeline.restartPeriods();
    if (this.#randomness !== undefined) await this.idle();
    this.#randomness?.nextEpoch();
  }

  now(): number {
    return this.#timeline.now();
  }

  /** Calls `listener` now, and whenever time jumps, stops or starts to flow. */
  onChange(listener: (reading: ClockReading) => void): void {
    this.#listeners.add(listener);
    this.#publish();
  }

  /** Call it with the writes of each transaction of the store. */
  stored(writes: readonly Version[]): void {
    for (const write of writes) this.#changes.observe(write);
  }

  /** Call it when a kubelet has stopped or started. */
  nodeChanged(): void {
    this.#changes.nodeChanged();
  }

  /** Ends the backoff of every pending retry. Call it when the reason for their failures has gone. */
  fireRetries(): void {
    this.#timeline.fireEarly(({ kind }) => kind === 'retry');
  }

  /** Makes `settle` wait for the participant, and `advance` stop at its timers. Disposing the result ends that. */
  attach(participant: TimeParticipant): Disposable {
    this.#participants.add(participant);
    return { [Symbol.dispose]: () => void this.#participants.delete(participant) };
  }

  /**
   * Like `settle`, for the caller that holds the operation queue. It does not wait for users' programs.
   * @param options.parked the number of requests that the caller holds back in the API server
   */
  async idle({ parked }: { readonly parked?: () => number } = {}): Promise<void> {
    await this.#bounded(SETTLE_TIMEOUT_MS, async (signal) => {
      await this.#withRetries(async () => await this.#runDue(signal, parked));
    });
  }

  /**
   * Resolves when nothing is left to do at the current time.
   * @throws the signal's reason, or after the timeout an Error that names the most frequent writes
   */
  async settle(options: SettleOptions & { readonly signal?: AbortSignal } = {}): Promise<void> {
    const { timeout = SETTLE_TIMEOUT_MS, signal } = options;
    const timeoutMs = durationMs(timeout);
    const settle = async (): Promise<void> => await this.#settle(timeoutMs, signal);
    await (this.#mode === 'frozen' ? this.#stepping(settle) : this.#operations.run(settle));
  }

  /** Moves time forward from timer to timer, and settles at each. `timeout` applies to each of these stops. */
  async advance(duration: number | string, { timeout = SETTLE_TIMEOUT_MS }: SettleOptions = {}): Promise<void> {
    const [ms, timeoutMs] = [durationMs(duration), durationMs(timeout)];
    await this.#stepping(async () => {
      const endMs = this.now() + ms;
      if (endMs > TIME_MS_MAX) throw new UsageError('cannot advance beyond the year 9998');
      await this.#settle(timeoutMs);
      const isStop = (timer: Timer): boolean => timer.kind !== 'expiry' && !this.#isSkippable(timer);
      while (this.now() < endMs) {
        const participantMs = await this.#participantStopMs(timeoutMs);
        await this.#stopAt(Math.min(endMs, participantMs, this.#timeline.nextMs(isStop)), timeoutMs);
      }
      await this.#settle(timeoutMs);
    });
  }

  /**
   * Moves to the next timer that cannot be skipped, if the wait has a reason to move, and charges the move to the wait:
   * - Known work is due within the wait's timeout, as in flowing time. Otherwise days could pass while an operator works for a moment.
   * - Periodic work that may have something to do is due within half of it, and no retry or user's program could make progress
   *   first. That is a guess, so the time is not charged to work that arrives later.
   * @returns whether time has moved
   * @throws the signal's reason, unless time has moved already
   */
  async advanceToNextTimer(wait: FrozenWait, signal: AbortSignal): Promise<boolean> {
    return await this.#stepping(async () => {
      await this.#settle(SETTLE_TIMEOUT_MS, signal);
      const participantMs = await this.#participantStopMs(SETTLE_TIMEOUT_MS);
      const nowMs = this.now();
      const untilMs = (counts: (timer: Timer) => boolean): number =>
        Math.min(participantMs, this.#timeline.nextMs(counts)) - nowMs;
      const ms = untilMs((timer) => !this.#isSkippable(timer));
      const leftMs = wait.timeoutMs - wait.movedMs;
      const isInTime = ({ atMs, delayMs }: Timer): boolean => {
        const guessedBeforeMs = Math.min(wait.guessedMs, Math.max(0, atMs - delayMs - (nowMs - wait.movedMs)));
        return atMs - nowMs <= leftMs + guessedBeforeMs;
      };
      // Retries alone are no reason to move. They fire in real time, and hurrying them would only grow their backoff.
      const isWork = (timer: Timer): boolean =>
        isPeriodic(timer) ? this.#changes.hasWork(timer) : timer.kind === undefined;
      if (
        participantMs - nowMs > leftMs &&
        this.#timeline.nextMs((timer) => isWork(timer) && isInTime(timer)) === Infinity
      ) {
        const mayProgress = ms >= untilMs(({ kind }) => kind === 'retry') || this.#activity.isWatched;
        if (mayProgress || ms > leftMs - wait.timeoutMs / 2) return false;
        wait.guessedMs += ms;
      }
      wait.movedMs += ms;
      await this.#stopAt(nowMs + ms, SETTLE_TIMEOUT_MS);
      return true;
    });
  }

  /** Fails the operations in progress. Timers keep working, since components need them to stop. */
  stop(): void {
    this.#stop.abort(new Error('the cluster has stopped'));
    this.#setMotion('flowing');
  }

  [Symbol.dispose](): void {
    this.stop();
    this.#timeline[Symbol.dispose]();
    this.#activity[Symbol.dispose]();
  }

  async #stepping<T>(steps: () => Promise<T>): Promise<T> {
    const { signal } = this.#stop;
    return await this.#operations.run(async () => {
      signal.throwIfAborted();
      this.#setMotion('stepping');
      try {
        return await steps();
      } finally {
        if (!signal.aborted) this.#setMotion(this.#mode);
      }
    });
  }

  #setMotion(motion: Motion): void {
    this.#timeline.setMotion(motion);
    this.#publish();
  }

  #moveTo(ms: number): void {
    this.#timeline.moveTo(ms);
    this.#publish();
  }

  #publish(): void {
    const reading = { nowMs: this.now(), isFlowing: this.#timeline.motion === 'flowing' };
    for (const listener of this.#listeners) listener(reading);
  }

  #isSkippable(timer: Timer): boolean {
    return isPeriodic(timer) && !this.#changes.mayHaveWork(timer) && !this.#changes.hasWork(timer);
  }

  async #participantStopMs(timeoutMs: number): Promise<number> {
    if (this.#participants.size === 0) return Infinity;
    return await this.#bounded(timeoutMs, async () => await this.#nextParticipantTimerMs());
  }

  async #nextParticipantTimerMs(): Promise<number> {
    const times = await Promise.all([...this.#participants].map(async (each) => (await each.nextTimer()) ?? Infinity));
    return Math.ceil(Math.min(...times));
  }

  async #advanceParticipants(): Promise<void> {
    for (const participant of this.#participants) await participant.advanceTo(this.now());
  }

  /** Short retries take no time here, as in `settle`. Otherwise the outcome would depend on where an advance ends. */
  async #stopAt(ms: number, timeoutMs: number): Promise<void> {
    await this.#bounded(timeoutMs, async (signal) => {
      this.#timeline.skipUntil(ms);
      // The timers on the way write only heartbeats and Events, so users' programs are not waited for.
      for (let nextMs = this.#timeline.nextMs(); nextMs < ms; nextMs = this.#timeline.nextMs()) {
        this.#moveTo(nextMs);
        await this.#runDue(signal);
      }
      this.#moveTo(ms);
      await this.#advanceParticipants();
      const run = async (): Promise<void> => await this.#runDueWithUsers(signal);
      this.#hasEndlessRetry &&= this.#timeline.nextMs(isShortRetry) < Infinity;
      await (this.#hasEndlessRetry ? run() : this.#withRetries(run));
    });
  }

  async #settle(timeoutMs: number, canceled?: AbortSignal): Promise<void> {
    const run = async (signal: AbortSignal): Promise<void> =>
      await this.#withRetries(async () => await this.#runDueWithUsers(signal));
    await this.#bounded(timeoutMs, run, canceled);
  }

  async #withRetries(run: () => Promise<void>): Promise<void> {
    await run();
    let round = 0;
    for (; round < RETRY_ROUNDS_MAX && this.#timeline.fireEarly(isShortRetry); round++) await run();
    this.#hasEndlessRetry = round === RETRY_ROUNDS_MAX;
  }

  async #runDue(signal: AbortSignal, parked?: () => number): Promise<void> {
    do await this.#activity.idle(signal, parked);
    while (this.#timeline.fireDue());
  }

  /** Returns after a round in which neither the cluster nor a user's program had anything to do. */
  async #runDueWithUsers(signal: AbortSignal): Promise<void> {
    for (let confirmedWrites: number | undefined; ;) {
      await this.#runDue(signal);
      const { writes } = this.#activity;
      const leftMs = this.#activity.reactionLeftMs();
      if (leftMs > 0) {
        confirmedWrites = undefined;
        await this.#environment.clock.sleep(Math.ceil(leftMs), { signal });
        continue;
      }
      if (this.#participants.size === 0 || confirmedWrites === writes) return;
      await Promise.all([...this.#participants].map(async (each) => await each.idle()));
      const hasDueTimer = (await this.#nextParticipantTimerMs()) <= this.now();
      if (hasDueTimer) await this.#advanceParticipants();
      confirmedWrites = hasDueTimer ? undefined : writes;
    }
  }

  /** Rejects at the timeout or when the cluster stops, even if `run` waits for a participant that never responds. */
  async #bounded<T>(timeoutMs: number, run: (signal: AbortSignal) => Promise<T>, canceled?: AbortSignal): Promise<T> {
    const stopped = canceled === undefined ? this.#stop.signal : AbortSignal.any([this.#stop.signal, canceled]);
    stopped.throwIfAborted();
    this.#activity.forgetWrites();
    const controller = new AbortController();
    const failed = Promise.withResolvers<never>();
    const fail = (error: unknown): void => {
      failed.reject(error);
      controller.abort(error);
    };
    const onStop = (): void => fail(stopped.reason);
    stopped.addEventListener('abort', onStop);
    const cancel = this.#environment.clock.after(timeoutMs, () => fail(this.#notSettled(timeoutMs)));
    try {
      return await Promise.race([failed.promise, run(controller.signal)]);
    } finally {
      cancel();
      stopped.removeEventListener('abort', onStop);
    }
  }

  #notSettled(timeoutMs: number): Error {
    const causes = [...this.#activity.describe()];
    if (causes.length === 0 && this.#participants.size > 0)
      causes.push('an attached program is not idle, or its nextTimer() stays in the past');
    const time = new Date(this.now()).toISOString();
    const summary = `the cluster did not settle within ${timeoutMs} ms, at cluster time ${time}`;
    return new Error([summary, ...causes].join('\n  '));
  }
}
