import { randomInt } from 'node:crypto';

const range = (first: number, last = first): number[] => Array.from({ length: last - first + 1 }, (_, i) => first + i);

/** `SEEDS=FIRST-LAST` or `SEEDS=SEED` chooses the seeds. Default: 1 to 10, and ten from a random start. */
export function seeds(): readonly number[] {
  const [first, last] = process.env['SEEDS']?.split('-').map(Number) ?? [];
  const randomSeed = randomInt(2 ** 30);
  return first === undefined ? [...range(1, 10), ...range(randomSeed, randomSeed + 9)] : range(first, last);
}
