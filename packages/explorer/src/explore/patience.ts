/** How long to wait for an operator that makes no progress. Unless the user sets it, it follows the pauses that the operator makes. */

const DEFAULT_MS = 3000;
/** Exceeds the common requeue delay of 10 seconds. */
const LONG_MS = 12_000;
/** A wait is this many times the longest pause that was seen. */
const MARGIN = 2;

export class Patience {
  readonly isGiven: boolean;
  /** The wait after progress that only repeats itself, such as a rising counter. */
  readonly shortMs: number;
  #pauseMs = 0;
  #repairPauseMs = 0;

  constructor(givenMs: number | undefined) {
    this.isGiven = givenMs !== undefined;
    this.shortMs = givenMs ?? DEFAULT_MS;
  }

  /** After this, the operator has finished. */
  get ms(): number {
    return Math.max(this.shortMs, MARGIN * this.#pauseMs);
  }

  /** After this, it will not repair a difference. */
  get repairMs(): number {
    return Math.max(this.ms, MARGIN * this.#repairPauseMs);
  }

  /** The wait that finds out whether it pauses for longer than that. */
  get longMs(): number {
    return this.isGiven ? this.shortMs : Math.max(this.ms, LONG_MS);
  }

  /** @param pauseMs how long it has been silent before a change, without any fault */
  learn(pauseMs: number): void {
    if (!this.isGiven) this.#pauseMs = Math.max(this.#pauseMs, pauseMs);
  }

  /** @param pauseMs how long it has been silent before it repaired the effect of a fault @returns whether `repairMs` was too short */
  learnRepair(pauseMs: number): boolean {
    if (this.isGiven || pauseMs <= this.repairMs) return false;
    this.#repairPauseMs = pauseMs;
    return true;
  }
}

export const formatSeconds = (ms: number): string => `${Math.round(ms / 100) / 10}s`;
