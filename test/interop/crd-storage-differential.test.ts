import t from '@naru/testkit/tap';
import { compareLive } from './comparison.ts';
import { crdStorageComparison } from './differential/crd-storage-comparison.ts';
import { withoutUpstream as skip } from './upstream-programs.ts';

await t.test('custom resources are converted and stored as by kube-apiserver 1.34', { skip }, async (t) => {
  await compareLive(t, crdStorageComparison);
});
