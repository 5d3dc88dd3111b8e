import t from '@naru/testkit/tap';
import { withRandomSeeds } from '@naru/testkit/scale';
import { checkRandomSplits } from '../time/random-splits.ts';

for (const seed of withRandomSeeds(10, 10))
  await t.test(`seed ${seed}: one long advance gives the same state as several shorter ones`, async (t) => {
    await checkRandomSplits(t, seed);
  });
