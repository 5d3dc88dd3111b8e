import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { celTypesComparison } from './differential/cel-types-comparison.ts';
import { withoutUpstream as skip } from './upstream-programs.ts';

await t.test('CRD rules are type-checked as by kube-apiserver 1.34', { skip }, async (t) => {
  await compareLive(t, celTypesComparison);
});
