import { keyOf, type Stored } from '@naru/api';
import type { Clock } from '@naru/component';

/** Unfulfilled expectations expire after this time (upstream's value). */
const EXPECTATIONS_TIMEOUT_MS = 300_000;

interface Expectation {
  creations: number;
  readonly deletions: Set<string>;
  readonly ownerUid: string;
  readonly cancelExpiry: () => void;
}

/**
 * Tracks the creations and deletions that a controller has requested but not yet observed in its caches. Until all are observed,
 * the caches are stale, and acting on them would repeat those writes.
 */
export class Expectations implements Disposable {
  readonly #clock: Clock;
  readonly #expired: (key: string) => void;
  /** The unfulfilled expectations, by owner key. */
  readonly #pending = new Map<string, Expectation>();

  /** `expired` must enqueue the owner: a pod that came and went between two lists causes no event. */
  constructor(clock: Clock, expired: (key: string) => void) {
    this.#clock = clock;
    this.#expired = expired;
  }

  /** Whether the owner waits for no write. Those of an earlier owner with the same name do not count. */
  satisfied(owner: Stored): boolean {
    return this.#pending.get(keyOf(owner))?.ownerUid !== owner.metadata.uid;
  }

  /** Deletions are tracked by UID rather than counted, because a terminating object may be observed several times. */
  expect(owner: Stored, creations: number, deletions: readonly string[]): void {
    const key = keyOf(owner);
    this.forget(key);
    const cancelExpiry = this.#clock.after(EXPECTATIONS_TIMEOUT_MS, () => {
      this.forget(key);
      this.#expired(key);
    });
    this.#pending.set(key, { creations, deletions: new Set(deletions), ownerUid: owner.metadata.uid, cancelExpiry });
    this.#forgetIfFulfilled(key);
  }

  /** Lowers the expected creations. Also called when a creation fails. */
  creationObserved(key: string, count = 1): void {
    const expectation = this.#pending.get(key);
    if (expectation !== undefined) expectation.creations -= count;
    this.#forgetIfFulfilled(key);
  }

  deletionObserved(key: string, uid: string): void {
    this.#pending.get(key)?.deletions.delete(uid);
    this.#forgetIfFulfilled(key);
  }

  forget(key: string): void {
    this.#pending.get(key)?.cancelExpiry();
    this.#pending.delete(key);
  }

  [Symbol.dispose](): void {
    for (const key of this.#pending.keys()) this.forget(key);
  }

  #forgetIfFulfilled(key: string): void {
    const expectation = this.#pending.get(key);
    if (expectation?.deletions.size === 0 && expectation.creations <= 0) this.forget(key);
  }
}
