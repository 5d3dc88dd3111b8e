// The API accepts conditions without times. They must not make a controller requeue in a busy loop.
import t from '@naru/testkit/tap';
import type { Deployment, Pod } from '@naru/api';
import { deadlineRequeueMs } from '../src/deployment/plan/conditions.ts';
import { nextAvailableMs } from '../src/pod/plan/pod-state.ts';

const NOW_MS = Date.UTC(2026, 0, 1);

await t.test('a ready pod without a lastTransitionTime is not waited for', (t) => {
  const status = { conditions: [{ type: 'Ready', status: 'True' }] };
  const pod: Pod = { apiVersion: 'v1', kind: 'Pod', metadata: {}, status };
  t.equal(nextAvailableMs([pod], 10, NOW_MS), undefined);
  t.end();
});

await t.test('a Progressing condition without a lastUpdateTime is past its deadline', (t) => {
  const spec = { replicas: 1, progressDeadlineSeconds: 600, selector: {}, template: {} };
  const deployment: Deployment = { apiVersion: 'apps/v1', kind: 'Deployment', metadata: {}, spec };
  t.equal(deadlineRequeueMs(deployment, { conditions: [{ type: 'Progressing', status: 'True' }] }, NOW_MS), 1000);
  t.end();
});
