import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { checkRandomSplits } from './random-splits.ts';

await t.test('after random changes, one long advance gives the same state as several shorter ones', slow, async (t) => {
  await checkRandomSplits(t, 2, 3);
});
