import t from '@naru/testkit/tap';
import { formatTime, type Job } from '@naru/api';
import { ttlLeftMs } from '../src/ttl-after-finished/plan.ts';

const NOW_MS = Date.UTC(2026, 0, 1, 12);

await t.test('a finished Job expires after ttlSecondsAfterFinished', (t) => {
  const finished: Job = {
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: { name: 'j' },
    spec: { template: {}, ttlSecondsAfterFinished: 10 },
    status: { conditions: [{ type: 'Complete', status: 'True', lastTransitionTime: formatTime(NOW_MS - 4000) }] },
  };
  t.equal(ttlLeftMs(finished, NOW_MS), 6000);
  t.equal(ttlLeftMs({ ...finished, status: {} }, NOW_MS), undefined);
  t.end();
});
