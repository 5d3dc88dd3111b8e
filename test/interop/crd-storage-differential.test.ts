import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { crdStorageComparison } from './differential/crd-storage-comparison.ts';
import { withoutOracle as skip } from './oracle.ts';

await t.test('custom resources are converted and stored as by kube-apiserver', { skip }, async (t) => {
  await compareLive(t, crdStorageComparison);
});
