import type { Clock } from '@naru/component';

/** Deleting a pod triggers no event of its claims, so waiting bindings also poll, as upstream's do. */
const POLL_MS = 1000;

/** Lets bindings wait until something may have changed. */
export class ChangeWaiter {
  readonly #clock: Clock;
  readonly #waiting = new Set<() => void>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  wake(): void {
    for (const each of this.#waiting) each();
  }

  async wait(timeoutMs = POLL_MS): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancel = this.#clock.after(Math.min(timeoutMs, POLL_MS), resolve);
    this.#waiting.add(resolve);
    await promise;
    this.#waiting.delete(resolve);
    cancel();
  }
}
