import t from '@naru/testkit/tap';
import { checkRandomSplits } from '../time/random-splits.ts';
import { seeds } from './seeds.ts';

for (const seed of seeds())
  await t.test(`seed ${seed}: one long advance ends as any split of it does`, async (t) => {
    await checkRandomSplits(t, seed);
  });
