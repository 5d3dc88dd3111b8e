import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { celCostsComparison } from './differential/cel-costs-comparison.ts';
import { withoutUpstream as skip } from './upstream-programs.ts';

await t.test('the cost of CRD rules is estimated as by kube-apiserver 1.34', { skip }, async (t) => {
  await compareLive(t, celCostsComparison());
});

await t.test('the cost of 7,200 unrecorded expressions is estimated as by kube-apiserver 1.34', { skip }, async (t) => {
  const comparison = celCostsComparison([2, 3], 100);
  await compareLive(t, comparison, comparison.requests);
});
