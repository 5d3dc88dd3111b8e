import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { manifestsComparison } from './differential/manifests-comparison.ts';
import { withoutOracle as skip } from './oracle.ts';

await t.test("a test cluster's apply() reads manifests as kubectl 1.34 does", { skip }, async (t) => {
  await compareLive(t, manifestsComparison);
});
