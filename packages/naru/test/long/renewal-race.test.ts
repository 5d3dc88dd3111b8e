import t from '@naru/testkit/tap';
import { readDuringRenewals } from '../renewal-race.ts';

await t.test('credentials that are read during a renewal are not reported as damaged', async (t) => {
  await readDuringRenewals(t, 50);
});
