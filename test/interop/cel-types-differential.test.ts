import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { celTypesComparison } from './differential/cel-types-comparison.ts';
import { withoutOracle as skip } from './oracle.ts';

await t.test('CRD rules are type-checked as by kube-apiserver', { skip }, async (t) => {
  await compareLive(t, celTypesComparison);
});
