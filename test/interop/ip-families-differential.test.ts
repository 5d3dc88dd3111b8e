import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { ipFamilyComparison } from './differential/ip-family-comparison.ts';
import { withoutOracle as skip } from './oracle.ts';

await t.test('Services get and change their IP families as on kube-apiserver', { skip }, async (t) => {
  await compareLive(t, ipFamilyComparison);
});
