import t from '@naru/testkit/tap';
import { scaled } from '@naru/testkit/scale';
import { allocationCases } from './allocation/allocation-cases.ts';
import { allocationComparison } from './allocation/allocation-comparison.ts';
import { compareLive } from './comparison.ts';
import { withoutUpstream as skip } from './upstream-programs.ts';

/** At scale 1, these are the recorded cases. */
const count = scaled(allocationComparison.requests.length);

await t.test('devices are allocated as by kube-scheduler 1.34', { skip }, async (t) => {
  await compareLive(
    t,
    allocationComparison,
    count === allocationComparison.requests.length ? undefined : allocationCases(count),
  );
});
