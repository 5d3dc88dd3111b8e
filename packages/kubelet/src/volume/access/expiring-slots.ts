import type { Clock } from '@naru/component';

const SLOT_MS = 1000;

/** Limits how many tasks run at once. A task loses its slot after a second, so that stuck tasks do not stop the others. */
export class ExpiringSlots {
  readonly #clock: Clock;
  readonly #waiting: (() => void)[] = [];
  #free: number;

  constructor(count: number, clock: Clock) {
    this.#free = count;
    this.#clock = clock;
  }

  async run<T>(task: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free--;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    let isHeld = true;
    const release = (): void => {
      if (!isHeld) return;
      isHeld = false;
      const next = this.#waiting.shift();
      if (next === undefined) this.#free++;
      else next();
    };
    const cancel = this.#clock.after(SLOT_MS, release);
    try {
      return await task();
    } finally {
      cancel();
      release();
    }
  }
}
