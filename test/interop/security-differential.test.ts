import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { securityComparison } from './security/security-comparison.ts';
import { withoutUpstream as skip } from './upstream-programs.ts';

await t.test('security settings have the effect that they have in kube-apiserver 1.34', { skip }, async (t) => {
  await compareLive(t, securityComparison);
});
