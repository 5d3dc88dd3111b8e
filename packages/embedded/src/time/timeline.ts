import type { Cancel, Clock, TimerOptions } from '@naru/component';

export interface Timer extends TimerOptions {
  readonly fn: () => void;
  readonly delayMs: number;
  atMs: number;
  /** When the delay has passed on the real monotonic clock. */
  readonly realAtMs: number;
  cancelReal?: Cancel | undefined;
}

/**
 * - `flowing`: time passes at real speed.
 * - `frozen`: time stands still, but a timer with a kind fires after its delay in real time.
 * - `stepping`: time stands still, and only the caller fires timers.
 */
export type Motion = 'flowing' | 'frozen' | 'stepping';

/**
 * The least real time after which a timer fires by itself while time is frozen. A `settle` that follows a write begins sooner, and
 * then fires retries in an order that does not depend on the machine's speed.
 */
const FROZEN_DELAY_MS_MIN = 100;

export const isPeriodic = ({ kind }: Timer): boolean => kind === 'periodic' || kind === 'heartbeat';

/** Among due timers, heartbeats fire first, so that no monitor sees a gap after a jump. */
const rankOf = ({ kind }: Timer): number => (kind === 'heartbeat' ? 0 : kind === 'periodic' ? 1 : 2);

/** Cluster time and its timers, in whole milliseconds since the epoch. It starts flowing at the real date. */
export class Timeline implements Disposable {
  readonly #real: Clock;
  /** In creation order. */
  readonly #timers = new Set<Timer>();
  #motion: Motion = 'flowing';
  #baseMs: number;
  /** The real monotonic time at which the cluster time was `#baseMs`. */
  #realBaseMs: number;
  /** Periodic timers fire at multiples of their period from this time, so that a skipped run does not shift the later ones. */
  #originMs: number;

  constructor(real: Clock) {
    this.#real = real;
    this.#baseMs = Math.floor(real.now());
    this.#realBaseMs = real.monotonic();
    this.#originMs = this.#baseMs;
  }

  get motion(): Motion {
    return this.#motion;
  }

  now(): number {
    if (this.#motion !== 'flowing') return this.#baseMs;
    return this.#baseMs + Math.floor(this.#real.monotonic() - this.#realBaseMs);
  }

  after(ms: number, fn: () => void, options: TimerOptions = {}): Cancel {
    const delayMs = ms > 0 ? Math.ceil(ms) : 0;
    const realAtMs = this.#real.monotonic() + Math.max(delayMs, FROZEN_DELAY_MS_MIN);
    const timer: Timer = { ...options, fn, delayMs, atMs: this.now() + delayMs, realAtMs };
    this.#timers.add(timer);
    this.#align(timer, timer.atMs);
    this.#arm(timer);
    return () => void this.#remove(timer);
  }

  setMotion(motion: Motion): void {
    this.#baseMs = this.now();
    this.#realBaseMs = this.#real.monotonic();
    this.#motion = motion;
    for (const timer of this.#timers) this.#arm(timer);
  }

  /** Begins a new period of each periodic timer. */
  restartPeriods(): void {
    this.#originMs = this.now();
    for (const timer of this.#timers) {
      this.#align(timer, this.#originMs + timer.delayMs);
      this.#arm(timer);
    }
  }

  /** Skips the runs of periodic timers until `ms`, except the last of each. Call it while stepping. */
  skipUntil(ms: number): void {
    for (const timer of this.#timers) if (timer.atMs < ms) this.#align(timer, ms);
  }

  /** Sets the time while stepping. It fires no timer. */
  moveTo(ms: number): void {
    this.#baseMs = Math.max(this.#baseMs, ms);
  }

  /** The earliest deadline of the timers that count; Infinity if there is none. */
  nextMs(counts: (timer: Timer) => boolean = () => true): number {
    let nextMs = Infinity;
    for (const timer of this.#timers) if (timer.atMs < nextMs && counts(timer)) nextMs = timer.atMs;
    return nextMs;
  }

  /** Fires the due timers of the first rank that has any. @returns false if no timer is due */
  fireDue(): boolean {
    const nowMs = this.now();
    const due = [...this.#timers].filter(({ atMs }) => atMs <= nowMs);
    const rank = due.reduce((first, timer) => Math.min(first, rankOf(timer)), Infinity);
    return this.#fireAll(due.filter((timer) => rankOf(timer) === rank));
  }

  /** Fires the chosen timers now. @returns false if there is none */
  fireEarly(isChosen: (timer: Timer) => boolean): boolean {
    return this.#fireAll([...this.#timers].filter(isChosen));
  }

  [Symbol.dispose](): void {
    this.setMotion('stepping');
    this.#timers.clear();
  }

  /** Sets a periodic timer to its last run at or before `ms`. */
  #align(timer: Timer, ms: number): void {
    if (isPeriodic(timer) && timer.delayMs > 0) timer.atMs = ms - ((ms - this.#originMs) % timer.delayMs);
  }

  #fireAll(timers: readonly Timer[]): boolean {
    // One timer may cancel a later one.
    for (const timer of timers.toSorted((a, b) => a.atMs - b.atMs)) if (this.#remove(timer)) timer.fn();
    return timers.length > 0;
  }

  #remove(timer: Timer): boolean {
    timer.cancelReal?.();
    return this.#timers.delete(timer);
  }

  /** The real time until the timer fires by itself. */
  #realLeftMs({ kind, atMs, realAtMs }: Timer): number {
    if (this.#motion === 'stepping') return Infinity;
    const leftMs = atMs - this.now();
    if (leftMs <= 0) return 0;
    return Math.min(
      this.#motion === 'flowing' ? leftMs : Infinity,
      kind === undefined ? Infinity : Math.max(0, Math.ceil(realAtMs - this.#real.monotonic())),
    );
  }

  #arm(timer: Timer): void {
    timer.cancelReal?.();
    const leftMs = this.#realLeftMs(timer);
    // A real timer can fire a fraction of a millisecond early.
    const fire = (): void => (this.#realLeftMs(timer) > 0 ? this.#arm(timer) : void this.#fireAll([timer]));
    timer.cancelReal = leftMs === Infinity ? undefined : this.#real.after(leftMs, fire);
  }
}
