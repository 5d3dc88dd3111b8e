import type { Job } from '@naru/api';
import t from '@naru/testkit/tap';
import { matchPodFailurePolicy } from '../../src/job/plan/pod-failure-policy.ts';
import { pod } from '../pods.ts';

await t.test('an onExitCodes rule matches only containers that failed, and only the one that it names', async (t) => {
  const cases: readonly (readonly [rule: object, exitCode: number | undefined, matches: boolean])[] = [
    [{ operator: 'NotIn' }, 2, true],
    [{ operator: 'NotIn' }, 1, false],
    [{ operator: 'NotIn' }, 0, false],
    [{ operator: 'NotIn' }, undefined, false],
    [{ operator: 'In', containerName: 'c' }, 1, true],
    [{ operator: 'In', containerName: 'other' }, 1, false],
  ];
  for (const [rule, exitCode, matches] of cases) {
    const rules = [{ action: 'Ignore', onExitCodes: { operator: '', values: [1], ...rule } }];
    const job: Job = {
      apiVersion: 'batch/v1',
      kind: 'Job',
      metadata: {},
      spec: { template: {}, podFailurePolicy: { rules } },
    };
    const state = exitCode === undefined ? { waiting: {} } : { terminated: { exitCode } };
    const containerStatuses = [{ name: 'c', image: 'i', imageID: '', ready: false, restartCount: 0, state }];
    t.equal(
      matchPodFailurePolicy(job, { ...pod('p'), status: { containerStatuses } }).action,
      matches ? 'Ignore' : undefined,
      `${JSON.stringify(rule)} with exit code ${exitCode}`,
    );
  }
});
