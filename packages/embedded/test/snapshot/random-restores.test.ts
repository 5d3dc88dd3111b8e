import t from '@naru/testkit/tap';
import { checkRandomRestores } from './random-restores.ts';

await t.test('after random changes, a restored cluster equals the snapshot, also after settling', async (t) => {
  await checkRandomRestores(t, { seed: 1, rounds: 1 });
});
