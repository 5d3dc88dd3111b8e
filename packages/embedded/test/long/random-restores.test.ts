// `SEEDS=FIRST-LAST` or `SEEDS=SEED` chooses the seeds. Default: 1 to 10, and ten from a random start.
import { randomInt } from 'node:crypto';
import t from 'tap';
import { checkRandomRestores } from '../snapshot/random-restores.ts';

const range = (first: number, last = first): number[] => Array.from({ length: last - first + 1 }, (_, i) => first + i);
const [first, last] = process.env['SEEDS']?.split('-').map(Number) ?? [];
const randomSeed = randomInt(2 ** 30);

for (const seed of first === undefined ? [...range(1, 10), ...range(randomSeed, randomSeed + 9)] : range(first, last))
  await t.test(`seed ${seed}: a restored cluster equals the snapshot, also after settling`, async (t) => {
    await checkRandomRestores(t, { seed, rounds: 5 });
  });
