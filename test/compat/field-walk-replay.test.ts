import t from '@naru/testkit/tap';
import { replay } from '../interop/comparison.ts';
import { fieldWalkComparison } from '../interop/field-walk/field-walk-comparison.ts';

await t.test('every field accepts the values recorded from kube-apiserver 1.34', async (t) => {
  await replay(t, fieldWalkComparison);
});
