import t from '@naru/testkit/tap';
import { allocationCases } from './allocation/allocation-cases.ts';
import { allocationComparison } from './allocation/allocation-comparison.ts';
import { compareLive } from './comparison.ts';
import { withoutUpstream as skip } from './upstream-programs.ts';

const seeds = process.env['NARU_TEST_SEEDS'];

await t.test('devices are allocated as by kube-scheduler 1.34', { skip }, async (t) => {
  await compareLive(t, allocationComparison, seeds === undefined ? undefined : allocationCases(Number(seeds)));
});
