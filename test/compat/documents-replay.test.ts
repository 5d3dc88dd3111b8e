import t from '@naru/testkit/tap';
import { replay } from '../interop/comparison.ts';
import { documentsComparison } from '../interop/differential/documents-comparison.ts';

await t.test('OpenAPI, bootstrap roles and table columns match those recorded from kube-apiserver', async (t) => {
  await replay(t, documentsComparison);
});
