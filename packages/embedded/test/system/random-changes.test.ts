// Longer runs of the default suite's random tests.
import t from '@naru/testkit/tap';
import { checkRandomRestores } from '../snapshot/random-restores.ts';
import { checkRandomSplits } from '../time/random-splits.ts';

await t.test('after each kind of change, one long advance gives the same state as several shorter ones', async (t) => {
  await checkRandomSplits(t, 2);
});

await t.test('after random changes, a restored cluster equals the snapshot, also after settling', async (t) => {
  await checkRandomRestores(t, { seed: 1, rounds: 2 });
});
