import t from '@naru/testkit/tap';
import { replay } from '../interop/comparison.ts';
import { corpusComparison } from '../interop/differential/corpus-comparison.ts';

await t.test('responses in JSON match those recorded from kube-apiserver 1.34', async (t) => {
  await replay(t, corpusComparison(['json']));
});
