import type { Pod, PodStatus, Stored } from '@naru/api';
import t from '@naru/testkit/tap';
import { PodHistories } from '../src/model/pod-histories.ts';

await t.test('the status write that sets startTime is the step "accepted", and no other write is', async (t) => {
  const histories = new PodHistories();
  const startTime = '2026-01-01T00:00:00Z';
  const statuses: PodStatus[] = [{}, { phase: 'Pending' }, { startTime }, { startTime, podIP: '10.0.0.1' }];
  const writes = statuses.map((status, i): Stored<Pod> => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'p', namespace: 'default', uid: 'p', resourceVersion: String(i + 1) },
    spec: { nodeName: 'n', containers: [] },
    status,
  }));
  for (const [i, after] of writes.entries()) histories.observe({ before: writes[i - 1], after, atMs: i });
  t.same(
    histories.lifeOf('p', undefined)?.steps.map(({ kind }) => kind),
    ['created', 'updated', 'accepted', 'updated'],
  );
});
