import { hash } from 'node:crypto';
import type { Environment } from '@naru/component';

type Randomness = Pick<Environment, 'random' | 'uuid'>;

/**
 * Derives random numbers and UUIDs from a seed, by hashing a counter. Each component has its own sequences, so that they do not
 * depend on the order in which components run, and a restarted component continues them.
 */
export class SeededRandomness {
  readonly #seed: number;
  readonly #draws = new Map<string, number>();
  #epoch = 0;

  constructor(seed: number) {
    this.#seed = seed;
  }

  of(component: string): Randomness {
    return {
      random: () => Number.parseInt(this.#draw(`${component}/random`).slice(0, 13), 16) / 2 ** 52,
      uuid: () => {
        const hex = this.#draw(`${component}/uuid`);
        const variant = '89ab'.charAt(Number.parseInt(hex.charAt(16), 16) % 4);
        return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-${variant}${hex.slice(17, 20)}-${hex.slice(20, 32)}`;
      },
    };
  }

  /** Begins new sequences, which do not depend on how many values were drawn so far. */
  nextEpoch(): void {
    this.#epoch++;
    this.#draws.clear();
  }

  #draw(sequence: string): string {
    const count = this.#draws.get(sequence) ?? 0;
    this.#draws.set(sequence, count + 1);
    return hash('sha256', `${this.#seed}/${this.#epoch}/${sequence}/${count}`);
  }
}
