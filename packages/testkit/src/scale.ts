// The seed and the size of a test run, which `npm test -- --seed N --scale X` sets. CI runs at scale 1.
import { randomInt } from 'node:crypto';

let scale = Number(process.env['NARU_TEST_SCALE'] ?? 1);

export const testSeed = Number(process.env['NARU_TEST_SEED'] ?? 1);

/** The runner counts a skip with this reason apart from the others. Like them, it fails CI. */
export const SLOW_REASON = 'slow; runs at scale 1';

/** The options of a test that cannot be made small: `t.test(TITLE, slow, …)`. It is left out below scale 1. */
export const slow = { skip: scale < 1 && SLOW_REASON } as const;

/** For a file of the long suite that imports a default one: makes this process's tests that much larger. */
export function multiplyScale(factor: number): void {
  scale *= factor;
}

/** A count for this run, given the one at scale 1. `least` is the smallest with which the test still shows something. */
export function scaled(full: number, least = 1): number {
  return Math.max(least, Math.ceil(full * scale));
}

/** The parameters of a fast-check property that has `full` runs at scale 1. */
export function propertyRuns(full: number, least = 1): { readonly seed: number; readonly numRuns: number } {
  return { seed: testSeed, numRuns: scaled(full, least) };
}

/** Consecutive seeds from `testSeed` on: `full` of them at scale 1. */
export function testSeeds(full: number, least = 1): readonly number[] {
  return Array.from({ length: scaled(full, least) }, (_, i) => testSeed + i);
}

/** For the long suite: `testSeeds(fixed)`, and a number of random ones. The test must print them. */
export function withRandomSeeds(fixed: number, random: number): readonly number[] {
  return [...testSeeds(fixed), ...Array.from({ length: scaled(random) }, () => randomInt(2 ** 10, 2 ** 30))];
}
