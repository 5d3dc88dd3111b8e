/** Far more than cached reads take, so only a slow disk makes a synced watcher lag. */
const READ_MS_MAX = 10;

/** The time that watches may spend on reads from the disk, which block the thread, in one turn of the event loop. */
export class ReadBudget {
  readonly #now: () => number;
  #spentMs = 0;

  constructor(now: () => number) {
    this.#now = now;
  }

  get isSpent(): boolean {
    return this.#spentMs >= READ_MS_MAX;
  }

  charge<T>(read: () => T): T {
    const startMs = this.#now();
    const result = read();
    this.#spentMs += this.#now() - startMs;
    return result;
  }

  renew(): void {
    this.#spentMs = 0;
  }
}
