import type { Pod } from '@naru/api';
import t from '@naru/testkit/tap';
import { containerHash, gracePeriodSeconds } from '../../src/plan/pod-spec.ts';
import { newPod } from './fixtures.ts';

await t.test("a deletion's grace period replaces the pod's, and is at least 1 s", async (t) => {
  const deleting = (seconds: number): Pod =>
    newPod(
      { terminationGracePeriodSeconds: 50 },
      { metadata: { deletionTimestamp: 'x', deletionGracePeriodSeconds: seconds } },
    );
  t.same(
    [deleting(10), deleting(0), newPod({})].map((pod) => gracePeriodSeconds(pod)),
    [10, 1, 30],
  );
});

await t.test("a container's hash changes with its image", async (t) => {
  t.not(containerHash({ name: 'a', image: 'x' }), containerHash({ name: 'a', image: 'y' }));
});
