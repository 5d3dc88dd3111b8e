import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { securityComparison } from './security/security-comparison.ts';
import { withoutOracle as skip } from './oracle.ts';

await t.test('security settings have the effect that they have in kube-apiserver', { skip }, async (t) => {
  await compareLive(t, securityComparison);
});
