import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { ipFamilyComparison } from './differential/ip-family-comparison.ts';
import { withoutUpstream as skip } from './upstream-programs.ts';

await t.test('Services get and change their IP families as on kube-apiserver 1.34', { skip }, async (t) => {
  await compareLive(t, ipFamilyComparison);
});
