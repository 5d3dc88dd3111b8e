import t from '@naru/testkit/tap';
import { replay } from '../interop/comparison.ts';
import { securityComparison } from '../interop/security/security-comparison.ts';

await t.test('security settings have the effect recorded from kube-apiserver 1.34', async (t) => {
  await replay(t, securityComparison);
});
