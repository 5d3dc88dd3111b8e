import t from '@naru/testkit/tap';
import { withRandomSeeds } from '@naru/testkit/scale';
import { checkRandomRestores } from '../snapshot/random-restores.ts';

for (const seed of withRandomSeeds(10, 10))
  await t.test(`seed ${seed}: a restored cluster equals the snapshot, also after settling`, async (t) => {
    await checkRandomRestores(t, { seed, rounds: 5 });
  });
