import t from '@naru/testkit/tap';
import { checkAgreement } from '../agreement-simulation.ts';

await t.test('no API server changes its store, and machines that disagree are never healthy', async (t) => {
  checkAgreement(t, 300);
});
