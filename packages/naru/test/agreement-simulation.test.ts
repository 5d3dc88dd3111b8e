// The system suite runs more seeds.
import t from '@naru/testkit/tap';
import { scaled } from '@naru/testkit/scale';
import { checkAgreement } from './agreement-simulation.ts';

await t.test('no API server changes its store, and machines that disagree are never healthy', async (t) => {
  checkAgreement(t, scaled(80, 20));
});
