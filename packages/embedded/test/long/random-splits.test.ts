import t from '@naru/testkit/tap';
import { checkRandomSplits } from '../time/random-splits.ts';
import { seeds } from './seeds.ts';

for (const seed of seeds())
  await t.test(`seed ${seed}: one long advance gives the same state as several shorter ones`, async (t) => {
    await checkRandomSplits(t, seed);
  });
