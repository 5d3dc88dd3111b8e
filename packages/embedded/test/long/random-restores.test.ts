import t from '@naru/testkit/tap';
import { checkRandomRestores } from '../snapshot/random-restores.ts';
import { seeds } from './seeds.ts';

for (const seed of seeds())
  await t.test(`seed ${seed}: a restored cluster equals the snapshot, also after settling`, async (t) => {
    await checkRandomRestores(t, { seed, rounds: 5 });
  });
