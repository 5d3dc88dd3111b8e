import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { celCostsComparison } from './differential/cel-costs-comparison.ts';
import { withoutOracle as skip } from './oracle.ts';

await t.test('the cost of CRD rules is estimated as by kube-apiserver', { skip }, async (t) => {
  await compareLive(t, celCostsComparison());
});

await t.test('the cost of 7,200 unrecorded expressions is estimated as by kube-apiserver', { skip }, async (t) => {
  const comparison = celCostsComparison([2, 3], 100);
  await compareLive(t, comparison, comparison.requests);
});
