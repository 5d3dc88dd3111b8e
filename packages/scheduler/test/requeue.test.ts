// Queueing hints: no change that makes a pending pod fit may leave it to the five-minute retry.
import { pods } from '@naru/api';
import { SeededRandom } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { testSeeds } from '@naru/testkit/scale';
import { defaultConfig, parseConfig } from '../src/config/config.ts';
import type { ClusterEvent, EventKind } from '../src/framework/cluster-event.ts';
import type { PodInfo } from '../src/framework/pod-info.ts';
import { defaultPlugins } from '../src/plugins/default-plugins.ts';
import { infoOf } from './fixtures.ts';
import { features, randomChanges } from './random-changes.ts';
import { SimulatedCluster } from './simulated-cluster.ts';

/** long/requeue.test.ts runs more. */
const seeds = testSeeds(5);
const CHANGES = 50;

const config = parseConfig(`
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
profiles:
  - schedulerName: zone-1
    pluginConfig:
      - name: NodeAffinity
        args:
          addedAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              nodeSelectorTerms: [{ matchExpressions: [{ key: topology.kubernetes.io/zone, operator: In, values: ['1'] }] }]
  - schedulerName: default-scheduler
    pluginConfig: [{ name: NodeResourcesFit, args: { ignoredResources: [example.com/ignored] } }]
`);

await t.test('each plugin registers at least the events that it registers in kube-scheduler', (t) => {
  const nodeEvents = ['NodeAdd', 'NodeUpdate'] as const;
  const podEvents = ['AssignedPodAdd', 'AssignedPodUpdate', 'AssignedPodDelete', 'PodUpdate'] as const;
  const claimEvents = ['PersistentVolumeClaimChange', 'PersistentVolumeChange', 'StorageClassChange'] as const;
  // VolumeBinding needs no CSINode events, because naru has no CSI migration.
  const upstream: Readonly<Record<string, readonly EventKind[]>> = {
    NodeUnschedulable: [...nodeEvents, 'PodUpdate'],
    NodeName: ['NodeAdd'],
    TaintToleration: [...nodeEvents, 'PodUpdate'],
    NodeAffinity: nodeEvents,
    NodePorts: ['AssignedPodDelete', 'NodeAdd'],
    NodeResourcesFit: [...nodeEvents, 'AssignedPodDelete', 'AssignedPodUpdate', 'PodUpdate'],
    VolumeRestrictions: ['AssignedPodDelete', 'NodeAdd', 'PersistentVolumeClaimChange'],
    NodeVolumeLimits: ['CSINodeChange', 'AssignedPodDelete', 'PersistentVolumeClaimChange', 'VolumeAttachmentDelete'],
    VolumeBinding: [...nodeEvents, ...claimEvents, 'CSIDriverChange', 'CSIStorageCapacityChange'],
    VolumeZone: [...nodeEvents, ...claimEvents],
    PodTopologySpread: [...nodeEvents, 'NodeDelete', ...podEvents],
    InterPodAffinity: [...nodeEvents, ...podEvents],
    DynamicResources: [...nodeEvents, 'ResourceClaimChange', 'ResourceSliceChange', 'DeviceClassChange', 'PodUpdate'],
    NodeDeclaredFeatures: nodeEvents,
  };
  const { filters = [] } = defaultConfig().profiles[0] ?? {};
  t.same(
    filters.map(({ name }) => name),
    Object.keys(upstream),
  );
  for (const { name, events } of filters)
    t.same(
      upstream[name]?.filter((kind) => !events.some((each) => each.kind === kind)),
      [],
      name,
    );
  t.end();
});

/** Runs one history. Returns the first pod that is left pending although it fits, and the number of pods that had to wait. */
async function runHistory(
  feature: (typeof features)[string],
  seed: number,
): Promise<{ failure?: object; requeued: number }> {
  const random = new SeededRandom(seed);
  const used = random.chance(0.4) ? [random.pick(Object.values(features)), feature] : [feature];
  const cluster = new SimulatedCluster(config);
  await using cleanup = new AsyncDisposableStack();
  cluster.startScheduler(cleanup);
  const history: string[] = [];
  let requeued = 0;
  for (const { resource, name, patch } of randomChanges(random, used, CHANGES)) {
    history.push(`${resource.kind} ${name}: ${patch === undefined ? 'deleted' : JSON.stringify(patch)}`);
    const waiting = cluster.pendingPods();
    if (patch === undefined) cluster.delete(resource, name);
    else cluster.write(resource, name, patch);
    cluster.failsNextWrite = random.chance(0.1);
    // Some changes arrive before the scheduler has reacted to the previous one.
    if (random.chance(0.15)) continue;
    await cluster.settle();
    requeued += waiting.filter((each) => cluster.get(pods, each)?.spec?.nodeName !== undefined).length;
    const stuck = cluster.pendingPods().length === 0 ? [] : await cluster.schedulablePods();
    if (stuck.length > 0) return { failure: { seed, stuck, history }, requeued };
  }
  return { requeued };
}

for (const [name, feature] of Object.entries(features))
  await t.test(`after any change, a pending pod that fits is bound: ${name}`, async (t) => {
    let total = 0;
    for (const seed of seeds) {
      const { failure, requeued } = await runHistory(feature, seed);
      total += requeued;
      if (failure === undefined) continue;
      t.fail('a pod that fits is still pending', failure);
      return;
    }
    t.ok(total >= seeds.length, `${total} pending pods were bound`);
  });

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
