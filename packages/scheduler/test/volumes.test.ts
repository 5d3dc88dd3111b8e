import t from '@naru/testkit/tap';
import {
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  storageClasses,
  volumeAnnotations,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type StorageClass,
  type Stored,
  type VolumeAttachment,
} from '@naru/api';
import { settle } from '@naru/testkit';
import { nodeVolumeLimits } from '../src/plugins/node-volume-limits.ts';
import { podVolumesAt } from '../src/plugins/volume-binding.ts';
import { volumeRestrictions } from '../src/plugins/volume-restrictions.ts';
import { newCluster } from './cluster.ts';
import {
  cacheOf,
  infoOf,
  newFramework,
  newNode,
  volumesOf,
  type PodShorthand,
  type VolumeObjects,
} from './fixtures.ts';

const { bindCompleted, selectedNode } = volumeAnnotations;
const bound = { [bindCompleted]: 'yes' };

function claim(
  name: string,
  spec: PersistentVolumeClaim['spec'] = {},
  annotations: Record<string, string> = {},
): PersistentVolumeClaim {
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name, namespace: 'default', annotations },
    spec: {
      accessModes: ['ReadWriteOnce'],
      resources: { requests: { storage: '1Gi' } },
      storageClassName: 'late',
      ...spec,
    },
  };
}

function volume(name: string, spec: PersistentVolume['spec'] = {}, labels = {}): PersistentVolume {
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name, labels },
    spec: { accessModes: ['ReadWriteOnce'], capacity: { storage: '1Gi' }, storageClassName: 'late', ...spec },
  };
}

const at = (...hostnames: string[]): PersistentVolume['spec'] => ({
  nodeAffinity: {
    required: {
      nodeSelectorTerms: [{ matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: hostnames }] }],
    },
  },
});

function storageClass(name: string, fields: Partial<Stored<StorageClass>> = {}): Stored<StorageClass> {
  const volumeBindingMode = 'WaitForFirstConsumer';
  const metadata = { name, uid: name };
  return {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata,
    provisioner: 'p',
    volumeBindingMode,
    ...fields,
  };
}

const using = (...claims: string[]): PodShorthand => ({
  spec: { volumes: claims.map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } })) },
});

const late = storageClass('late');
const byHand = storageClass('late', { provisioner: 'kubernetes.io/no-provisioner' });
const driver = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'CSIDriver',
  metadata: { name: 'p' },
  spec: { storageCapacity: true },
};
const room = (capacity: string, hostname: string) => ({
  apiVersion: 'storage.k8s.io/v1',
  kind: 'CSIStorageCapacity',
  metadata: { name: hostname },
  storageClassName: 'late',
  capacity,
  nodeTopology: { matchLabels: { 'kubernetes.io/hostname': hostname } },
});
const csiNode = (count: number) => ({
  apiVersion: 'storage.k8s.io/v1',
  kind: 'CSINode',
  metadata: { name: 'n1' },
  spec: { drivers: [{ name: 'p', nodeID: 'n1', allocatable: { count } }] },
});
const csi = (volumeHandle: string): PersistentVolume['spec'] => ({ csi: { driver: 'p', volumeHandle } });

await t.test('volumes restrict a pod to nodes, with upstream’s failure messages', (t) => {
  const cases: readonly {
    readonly it: string;
    readonly pod?: PodShorthand;
    readonly others?: readonly PodShorthand[];
    readonly objects: VolumeObjects;
    readonly result: string;
  }[] = [
    { it: 'needs a claim that is missing', objects: {}, result: 'persistentvolumeclaim "c" not found' },
    {
      it: 'has a claim that no provisioner has served yet',
      objects: { claims: [claim('c')], classes: [storageClass('late', { volumeBindingMode: 'Immediate' })] },
      result: 'pod has unbound immediate PersistentVolumeClaims',
    },
    {
      it: 'has a volume on the second node',
      objects: { claims: [claim('c', { volumeName: 'v' }, bound)], volumes: [volume('v', at('n2'))] },
      result: 'n2',
    },
    {
      it: 'has volumes on two nodes',
      pod: using('c', 'd'),
      objects: {
        claims: [claim('c', { volumeName: 'v' }, bound), claim('d', { volumeName: 'w' }, bound)],
        volumes: [volume('v', at('n1')), volume('w', at('n2'))],
      },
      result: '2 node(s) had volume node affinity conflict',
    },
    {
      it: 'lost its volume',
      objects: { claims: [claim('c', { volumeName: 'v' }, bound)] },
      result: '2 node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)',
    },
    {
      it: 'finds a volume made by hand on the second node',
      objects: { claims: [claim('c')], classes: [byHand], volumes: [volume('v', at('n2'))] },
      result: 'n2',
    },
    {
      it: 'would need the same volume twice',
      pod: using('c', 'd'),
      objects: { claims: [claim('c'), claim('d')], classes: [byHand], volumes: [volume('v')] },
      result: "2 node(s) didn't find available persistent volumes to bind",
    },
    {
      it: 'gives the small claim the small volume',
      pod: using('large', 'small'),
      objects: {
        claims: [claim('large', { resources: { requests: { storage: '5Gi' } } }), claim('small')],
        classes: [byHand],
        volumes: [volume('v', { capacity: { storage: '5Gi' } }), volume('w')],
      },
      result: 'n1',
    },
    {
      it: 'was given a node by an earlier attempt',
      objects: { claims: [claim('c', {}, { [selectedNode]: 'n2' })], classes: [late] },
      result: 'n2',
    },
    {
      it: 'has a class for one zone',
      objects: {
        claims: [claim('c')],
        classes: [
          storageClass('late', {
            allowedTopologies: [{ matchLabelExpressions: [{ key: 'kubernetes.io/hostname', values: ['n2'] }] }],
          }),
        ],
      },
      result: 'n2',
    },
    {
      it: 'needs more room than the first node has',
      objects: {
        claims: [claim('c')],
        classes: [late],
        csiDrivers: [driver],
        capacities: [room('10Mi', 'n1'), room('2Gi', 'n2')],
      },
      result: 'n2',
    },
    {
      it: 'fits on both nodes, and gets the one with more room',
      objects: {
        claims: [claim('c')],
        classes: [late],
        csiDrivers: [driver],
        capacities: [room('2Gi', 'n1'), room('20Gi', 'n2')],
      },
      result: 'n2',
    },
    {
      it: 'needs a driver that no node has, and that asks to be waited for',
      objects: {
        claims: [claim('c')],
        classes: [late],
        csiDrivers: [{ ...driver, spec: { preventPodSchedulingIfMissing: true } }],
      },
      result: '2 p CSI driver is not installed on the node',
    },
    {
      it: 'needs more room than there is',
      objects: { claims: [claim('c')], classes: [late], csiDrivers: [driver], capacities: [room('10Mi', 'n1')] },
      result: '2 node(s) did not have enough free storage',
    },
    {
      it: 'would be one volume too many for the first node',
      others: [{ ...using('used'), nodeName: 'n1' }],
      objects: {
        claims: [claim('c', { volumeName: 'v' }, bound), claim('used', { volumeName: 'w' }, bound)],
        volumes: [volume('v', csi('1')), volume('w', csi('2'))],
        csiNodes: [csiNode(1)],
      },
      result: 'n2',
    },
    {
      it: 'shares a volume that is there',
      others: [{ ...using('c'), nodeName: 'n1' }],
      objects: {
        claims: [claim('c', { volumeName: 'v' }, bound)],
        volumes: [volume('v', { ...csi('1'), ...at('n1') })],
        csiNodes: [csiNode(1)],
      },
      result: 'n1',
    },
    {
      it: 'wants a claim for itself that another pod uses',
      others: [{ ...using('c'), nodeName: 'n1' }],
      objects: {
        claims: [claim('c', { volumeName: 'v', accessModes: ['ReadWriteOncePod'] }, bound)],
        volumes: [volume('v')],
      },
      result: '2 node has pod using PersistentVolumeClaim with the same name and ReadWriteOncePod access mode',
    },
    {
      it: 'has a volume whose label names a zone',
      objects: {
        claims: [claim('c', { volumeName: 'v' }, bound)],
        volumes: [volume('v', {}, { 'failure-domain.beta.kubernetes.io/zone': 'a__b' })],
      },
      result: 'n2',
    },
  ];
  for (const { it, pod = using('c'), others = [], objects, result } of cases) {
    const nodes = [
      { name: 'n1', labels: { 'topology.kubernetes.io/zone': 'c' } },
      { name: 'n2', labels: { 'topology.kubernetes.io/zone': 'b' } },
    ];
    const cache = cacheOf(nodes, others, { volumes: volumesOf(objects) });
    const found = newFramework().schedule(infoOf(pod), cache);
    if (found.kind === 'fits') t.equal(found.nodeName, result, it);
    else {
      const { preFilterMessage, rejections } = found.diagnosis;
      const reasons = [...rejections.values()].flatMap((each) => each.reasons);
      t.equal(preFilterMessage ?? `${reasons.length} ${[...new Set(reasons)].join()}`, result, it);
    }
  }
  t.end();
});

await t.test('podVolumesAt lists the claims to bind and to provision', (t) => {
  const volumes = volumesOf({
    claims: [claim('c'), claim('d'), claim('e', { volumeName: 'x' }, bound)],
    classes: [late],
    volumes: [volume('v', at('n1')), volume('x', { claimRef: { namespace: 'default', name: 'e' } })],
  });
  const found = podVolumesAt(infoOf(using('c', 'd', 'e')), newNode({ name: 'n1' }), volumes);
  t.strictSame(
    found?.bindings.map((each) => [each.claim.metadata.name, each.volume.metadata.name]),
    [['c', 'v']],
  );
  t.strictSame(
    found?.provisions.map(({ metadata }) => metadata.name),
    ['d'],
  );
  t.equal(
    podVolumesAt(infoOf(using('e')), newNode({ name: 'n1' }), volumes),
    undefined,
    'nothing is left to bind or provision',
  );
  t.end();
});

await t.test('a pod is bound once its volumes are', async (t) => {
  await using cluster = newCluster();
  await cluster.scheduler();
  const { client } = cluster;
  const namespace = 'default';
  const read = async (name: string) => await client.get(persistentVolumeClaims, name, { namespace });
  await client.create(storageClasses, late);
  await client.create(persistentVolumeClaims, claim('data'), { namespace });
  await client.create(persistentVolumeClaims, claim('other'), { namespace });
  await cluster.createNode({ name: 'n1' });
  await cluster.createPod({ name: 'first', ...using('data') });

  await t.test('the claim is annotated with the selected node', async (t) => {
    await settle();
    t.equal((await read('data')).metadata.annotations?.[selectedNode], 'n1');
    await cluster.createPod({ name: 'plain' });
    await settle();
    t.equal(await cluster.nodeOf('plain'), 'n1', 'pods without volumes need not wait');
    t.equal((await cluster.pod('first')).spec?.nodeName, undefined);
  });

  await t.test('the pod is bound when its claim is', async (t) => {
    const claimRef = { namespace, name: 'data' };
    await client.create(persistentVolumes, volume('v', { ...at('n1'), claimRef }));
    const now = await read('data');
    const metadata = { ...now.metadata, annotations: { ...now.metadata.annotations, ...bound } };
    await client.update(persistentVolumeClaims, { ...now, metadata, spec: { ...now.spec, volumeName: 'v' } });
    await settle();
    t.equal(await cluster.nodeOf('first'), 'n1');
  });

  await t.test('another node is selected when the provisioner removes the annotation', async (t) => {
    await cluster.createPod({ name: 'second', ...using('other') });
    await settle();
    t.equal((await read('other')).metadata.annotations?.[selectedNode], 'n1');
    await cluster.createNode({ name: 'n2' });
    await client.patch(nodes, 'n1', 'merge', { spec: { unschedulable: true } });
    const now = await read('other');
    await client.update(persistentVolumeClaims, { ...now, metadata: { ...now.metadata, annotations: {} } });
    await cluster.clock.advance(2000);
    t.equal((await read('other')).metadata.annotations?.[selectedNode], 'n2');
    t.match(
      (await cluster.pod('second')).status?.conditions?.[0]?.message,
      /binding volumes: provisioning failed for PVC "other"/u,
    );
  });
});

await t.test("a node is rejected if the pod's new CSI volumes would exceed the driver's limit", async (t) => {
  const drivers = { a: 'limited', b: 'limited', c: 'limited', d: 'unlimited' };
  const volumes = volumesOf({
    claims: Object.keys(drivers).map((name) => ({
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: { name },
      spec: { volumeName: name },
    })),
    volumes: Object.entries(drivers).map(([name, driver]) => ({
      apiVersion: 'v1',
      kind: 'PersistentVolume',
      metadata: { name },
      spec: { csi: { driver, volumeHandle: name } },
    })),
    csiNodes: [
      {
        apiVersion: 'storage.k8s.io/v1',
        kind: 'CSINode',
        metadata: { name: 'n' },
        spec: { drivers: [{ name: 'limited', nodeID: 'n', allocatable: { count: 2 } }] },
      },
    ],
  });
  const using = (...names: string[]) => ({
    spec: { volumes: names.map((name) => ({ name, persistentVolumeClaim: { claimName: name } })) },
  });
  const attachments: VolumeAttachment[] = [];
  const cache = cacheOf([{ name: 'n' }], [{ ...using('a'), nodeName: 'n' }], {
    volumes: { ...volumes, attachments: () => attachments },
  });
  const fits = (...names: string[]): boolean => {
    const pod = infoOf(using(...names));
    const result = nodeVolumeLimits.preFilter?.(pod, cache);
    return (
      result?.kind !== 'filter' ||
      cache.nodes.every((node) => nodeVolumeLimits.filter?.(pod, node, result.state) === undefined)
    );
  };
  t.ok(fits('b'), 'a second volume fits');
  t.notOk(fits('b', 'c'), 'a third volume does not fit');
  t.ok(fits('a', 'b'), 'a volume that is in use on the node counts once');
  t.ok(fits('b', 'd'), 'the volume of another driver does not count');
  attachments.push({
    apiVersion: 'storage.k8s.io/v1',
    kind: 'VolumeAttachment',
    metadata: {},
    spec: { attacher: 'limited', nodeName: 'n', source: { persistentVolumeName: 'c' } },
  });
  t.notOk(fits('b'), 'a volume that is still attached counts');
});

await t.test('two pods on a node may use the same disk only if both mount it read-only', async (t) => {
  const using = (pdName: string, readOnly: boolean) => ({
    spec: { volumes: [{ name: 'v', gcePersistentDisk: { pdName, readOnly } }] },
  });
  for (const [disk, isFirstReadOnly, isSecondReadOnly, wanted] of [
    ['same', true, true, true],
    ['same', true, false, false],
    ['same', false, true, false],
    ['other', false, false, true],
  ] as const) {
    const cache = cacheOf([{ name: 'n' }], [{ ...using('same', isFirstReadOnly), nodeName: 'n' }]);
    const pod = infoOf(using(disk, isSecondReadOnly));
    const result = volumeRestrictions.preFilter?.(pod, cache);
    const fits =
      result?.kind !== 'filter' ||
      cache.nodes.every((node) => volumeRestrictions.filter?.(pod, node, result.state) === undefined);
    t.equal(fits, wanted, `the ${disk} disk, read-only: ${isFirstReadOnly} and ${isSecondReadOnly}`);
  }
});
