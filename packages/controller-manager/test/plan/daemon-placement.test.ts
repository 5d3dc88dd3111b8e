import t from '@naru/testkit/tap';
import { placementOn } from '../../src/daemonset/plan/placement.ts';

await t.test('only a daemon pod on the host network tolerates the network-unavailable taint', async (t) => {
  const taints = [{ key: 'node.kubernetes.io/network-unavailable', effect: 'NoSchedule' }];
  const placement = (fields: object) =>
    placementOn(
      {
        apiVersion: 'apps/v1',
        kind: 'DaemonSet',
        metadata: { name: 'd', uid: 'd' },
        spec: { selector: {}, template: { spec: { containers: [], ...fields } } },
      },
      { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n', uid: 'n' }, spec: { taints } },
    );
  t.same(placement({ hostNetwork: true }), { shouldRun: true, shouldContinueRunning: true });
  t.same(placement({}), { shouldRun: false, shouldContinueRunning: true });
});
