import { once } from 'node:events';
import type { Clock } from '@naru/component';

/** A termination grace period, which can be shortened while it runs but never extended. */
export class GracePeriod {
  readonly #clock: Clock;
  #endsAt: number;
  #change = new AbortController();

  constructor(clock: Clock, seconds: number) {
    this.#clock = clock;
    this.#endsAt = clock.monotonic() + seconds * 1000;
  }

  get leftMs(): number {
    return Math.max(0, this.#endsAt - this.#clock.monotonic());
  }

  shorten(seconds: number): void {
    const endsAt = this.#clock.monotonic() + seconds * 1000;
    if (endsAt >= this.#endsAt) return;
    this.#endsAt = endsAt;
    this.#change.abort();
    this.#change = new AbortController();
  }

  /** Resolves the next time the period is shortened, which may be never. */
  async shortened(): Promise<void> {
    await once(this.#change.signal, 'abort');
  }

  /** Waits until `work` settles or the period expires. */
  async wait(work: Promise<unknown>): Promise<void> {
    const done = new AbortController();
    const finished = work.finally(() => done.abort());
    const over = async (): Promise<void> => {
      while (this.leftMs > 0 && !done.signal.aborted) {
        const signal = AbortSignal.any([done.signal, this.#change.signal]);
        await this.#clock.sleep(this.leftMs, { signal }).catch(() => undefined);
      }
    };
    await Promise.race([finished, over()]);
  }
}
