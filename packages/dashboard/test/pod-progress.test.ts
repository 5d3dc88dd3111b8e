import type { Pod } from '@naru/api';
import t from '@naru/testkit/tap';
import { failureOf } from '../src/model/pod-progress.ts';

await t.test('a waiting or terminated container is a failure unless it is starting or has succeeded', async (t) => {
  for (const [state, reason] of [
    [{ waiting: { reason: 'ContainerCreating' } }, undefined],
    [{ waiting: { reason: 'PodInitializing' } }, undefined],
    [{ waiting: { reason: 'ErrImagePull' } }, 'ErrImagePull'],
    [{ terminated: { reason: 'Completed', exitCode: 0 } }, undefined],
    [{ terminated: { reason: 'OOMKilled', exitCode: 137 } }, 'OOMKilled'],
  ] as const) {
    const pod: Pod = {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: {},
      spec: { nodeName: 'n', containers: [] },
      status: { containerStatuses: [{ name: 'c', image: 'i', imageID: '', ready: false, restartCount: 0, state }] },
    };
    t.equal(failureOf(pod)?.reason, reason, JSON.stringify(state));
  }
});
