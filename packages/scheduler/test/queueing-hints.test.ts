/** Events that must not requeue a pod. requeue.test.ts checks that no necessary requeue is missed. */
import t from '@naru/testkit/tap';
import type { ClusterEvent } from '../src/framework/cluster-event.ts';
import type { PodInfo } from '../src/framework/pod-info.ts';
import { defaultPlugins } from '../src/plugins/default-plugins.ts';
import { infoOf } from './fixtures.ts';

function requeues(pluginName: string, pod: PodInfo, event: ClusterEvent): boolean | undefined {
  const plugin = defaultPlugins({}).find(({ name }) => name === pluginName);
  return plugin?.events.find(({ kind }) => kind === event.kind)?.hint?.(pod, event);
}

await t.test("NodeResourcesFit requeues on an assigned pod's update only if its requests shrank", async (t) => {
  const old = infoOf({ requests: { cpu: '2', memory: '2Gi' } });
  for (const [cpu, memory, wanted] of [
    ['1', '2Gi', true],
    ['2', '1Gi', true],
    ['2', '2Gi', false],
    ['3', '3Gi', false],
  ] as const) {
    const event = { kind: 'AssignedPodUpdate', old, pod: infoOf({ requests: { cpu, memory } }) } as const;
    t.equal(requeues('NodeResourcesFit', infoOf(), event), wanted, `cpu ${cpu}, memory ${memory}`);
  }
});

await t.test(
  "DynamicResources requeues on a claim's change only if it is the pod's claim or frees devices",
  async (t) => {
    const pod = infoOf({ spec: { resourceClaims: [{ name: 'gpu', resourceClaimName: 'own' }] } });
    for (const [namespace, name, freesDevices, wanted] of [
      ['default', 'own', false, true],
      ['default', 'other', false, false],
      ['other', 'own', false, false],
      ['other', 'other', true, true],
    ] as const) {
      const claim = {
        apiVersion: 'resource.k8s.io/v1',
        kind: 'ResourceClaim',
        metadata: { namespace, name },
        spec: {},
      };
      const event = { kind: 'ResourceClaimChange', claim, freesDevices } as const;
      t.equal(requeues('DynamicResources', pod, event), wanted, `${namespace}/${name}`);
    }
  },
);
