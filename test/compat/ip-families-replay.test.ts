import t from '@naru/testkit/tap';
import { replay } from '../interop/comparison.ts';
import { ipFamilyComparison } from '../interop/differential/ip-family-comparison.ts';

await t.test('Services get and change their IP families as recorded from kube-apiserver 1.34', async (t) => {
  await replay(t, ipFamilyComparison);
});
