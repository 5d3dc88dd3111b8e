import t from '@naru/testkit/tap';
import { checkRandomSplits } from './random-splits.ts';

await t.test('after random changes, one long advance ends as any split of it does', async (t) => {
  await checkRandomSplits(t, 2);
});
