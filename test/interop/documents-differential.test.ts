// DIFFERENCES=FILE writes the unlisted differences to a file.
import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { documentsComparison } from './differential/documents-comparison.ts';
import { withoutOracle as skip } from './oracle.ts';

await t.test('OpenAPI, bootstrap roles and table columns match those of kube-apiserver', { skip }, async (t) => {
  await compareLive(t, documentsComparison);
});
