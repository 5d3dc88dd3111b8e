import type { Clock } from '@naru/component';

/** Unfulfilled expectations expire after this time (upstream's value). */
const EXPECTATIONS_TIMEOUT_MS = 300_000;

interface Expectation {
  creations: number;
  readonly deletions: Set<string>;
  readonly setMs: number;
}

/**
 * Tracks the creations and deletions that a controller has requested but not yet observed in its caches. Until all are observed,
 * the caches are stale, and acting on them would repeat those writes.
 */
export class Expectations {
  readonly #clock: Clock;
  readonly #byOwner = new Map<string, Expectation>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether all of the owner's expected writes were observed, or the expectations have expired. True if there are none. */
  satisfied(owner: string): boolean {
    const expectation = this.#byOwner.get(owner);
    if (expectation === undefined) return true;
    if (expectation.creations <= 0 && expectation.deletions.size === 0) return true;
    return this.#clock.monotonic() - expectation.setMs > EXPECTATIONS_TIMEOUT_MS;
  }

  /** Deletions are tracked by key rather than counted, because a terminating object may be observed several times. */
  expect(owner: string, creations: number, deletions: readonly string[]): void {
    this.#byOwner.set(owner, { creations, deletions: new Set(deletions), setMs: this.#clock.monotonic() });
  }

  /** Lowers the expected creations. Also called when a creation fails. */
  creationObserved(owner: string, count = 1): void {
    const expectation = this.#byOwner.get(owner);
    if (expectation !== undefined) expectation.creations -= count;
  }

  deletionObserved(owner: string, key: string): void {
    this.#byOwner.get(owner)?.deletions.delete(key);
  }

  forget(owner: string): void {
    this.#byOwner.delete(owner);
  }
}
