import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { admissionComparison } from './differential/admission-comparison.ts';
import { withoutOracle as skip } from './oracle.ts';

await t.test('webhooks and policies see the same requests as on kube-apiserver', { skip }, async (t) => {
  await compareLive(t, admissionComparison);
});
