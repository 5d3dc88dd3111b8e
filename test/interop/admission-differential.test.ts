import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { admissionComparison } from './differential/admission-comparison.ts';
import { withoutUpstream as skip } from './upstream-programs.ts';

await t.test('webhooks and policies see the same requests as on kube-apiserver 1.34', { skip }, async (t) => {
  await compareLive(t, admissionComparison);
});
