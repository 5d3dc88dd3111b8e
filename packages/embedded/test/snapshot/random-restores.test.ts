import t from '@naru/testkit/tap';
import { slow, testSeed } from '@naru/testkit/scale';
import { checkRandomRestores } from './random-restores.ts';

await t.test('after random changes, a restored cluster equals the snapshot, also after settling', slow, async (t) => {
  await checkRandomRestores(t, { seed: testSeed, rounds: 1 });
});
