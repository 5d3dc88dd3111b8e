/** Random changes to a small cluster. Each history uses only a few features, so that one filter at a time blocks a pod. */
import {
  csiDrivers,
  csiNodes,
  csiStorageCapacities,
  deviceClasses,
  namespaces,
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  resourceClaims,
  resourceSlices,
  storageClasses,
  volumeAttachments,
  type Resource,
} from '@naru/api';
import type { SeededRandom } from '@naru/testkit';

/** A merge patch that creates the object if necessary; without a patch, a deletion. */
export interface Change {
  readonly resource: Resource;
  readonly name: string;
  readonly patch?: object;
}

interface Feature {
  /** Fields of a new pod's spec. */
  readonly spec?: (random: SeededRandom) => object;
  readonly changes?: readonly ((random: SeededRandom) => Change)[];
  /** The objects that exist from the start. */
  readonly initial?: readonly Change[];
}

const NODES = ['a', 'b', 'c'];
const PODS = ['p', 'q', 'r', 's'];
const VOLUMES = ['u', 'v', 'w'];
const zone = 'topology.kubernetes.io/zone';
const driver = 'd.example.com';
const size = { storage: '1Gi' };

const unallocatedClaim = {
  spec: { devices: { requests: [{ name: 'r', exactly: { deviceClassName: 'gpu' } }] } },
  status: null,
};

type Patch = (random: SeededRandom, name: string) => object;

const patching =
  (resource: Resource, names: readonly string[], patch: Patch) =>
  (random: SeededRandom): Change => {
    const name = random.pick(names);
    return { resource, name, patch: patch(random, name) };
  };
/** Like `patching`, but sometimes deletes the object. */
const churning =
  (resource: Resource, names: readonly string[], patch: Patch) =>
  (random: SeededRandom): Change =>
    random.chance(0.35) ? { resource, name: random.pick(names) } : patching(resource, names, patch)(random);

const someZone = (random: SeededRandom) => random.pick(['1', '2']);
const inZone = (random: SeededRandom) => ({
  nodeSelectorTerms: [{ matchExpressions: [{ key: zone, operator: 'In', values: [someZone(random)] }] }],
});
const someApp = (random: SeededRandom) => ({ app: random.pick(['x', 'x', 'y']) });
const topology = (random: SeededRandom) => ({
  topologyKey: random.pick([zone, 'kubernetes.io/hostname']),
  labelSelector: { matchLabels: someApp(random) },
});
const requests = (random: SeededRandom) => ({
  containers: [{ name: 'c', resources: { requests: { cpu: random.pick(['1', '2']), 'example.com/ignored': '1' } } }],
});
const usesClaim = (random: SeededRandom) => ({
  volumes: [{ name: 'v', persistentVolumeClaim: { claimName: random.pick(VOLUMES) } }],
});
const boundClaim = (name: string, mode = 'ReadWriteOnce') => ({
  metadata: { annotations: { 'pv.kubernetes.io/bind-completed': 'yes' } },
  spec: { volumeName: name, accessModes: [mode] },
});
const csiVolume = (name: string) => ({ spec: { csi: { driver, volumeHandle: name } } });
const boundVolumes = VOLUMES.flatMap((name) => [
  { resource: persistentVolumes, name, patch: csiVolume(name) },
  { resource: persistentVolumeClaims, name, patch: boundClaim(name) },
]);
const limit = (count: number) => ({ spec: { drivers: [{ name: driver, allocatable: { count } }] } });
const waitingClaim = { spec: { storageClassName: 'late', resources: { requests: size } } };
const lateClass = (provisioner: string) => ({ provisioner, volumeBindingMode: 'WaitForFirstConsumer' });
const waitingClaims = VOLUMES.map((name) => ({ resource: persistentVolumeClaims, name, patch: waitingClaim }));

const relabelNode = patching(nodes, NODES, (random) => ({
  metadata: { labels: { [zone]: random.pick(['1', '2', null]) } },
}));
const relabelPod = patching(pods, PODS, (random) => ({ metadata: { labels: someApp(random) } }));
const tolerate = patching(pods, PODS, () => ({ spec: { tolerations: [{ operator: 'Exists' }] } }));
const taint = patching(nodes, NODES, (random) => ({
  spec: { taints: random.chance(0.7) ? [{ key: 't', effect: 'NoSchedule' }] : [] },
}));
const terminate = patching(pods, PODS, () => ({ metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } }));
const affinity = (kind: string) => (random: SeededRandom) => {
  const namespaceSelector = random.chance(0.2) ? { matchLabels: { team: 'a' } } : undefined;
  const terms = [{ ...topology(random), ...(namespaceSelector && { namespaceSelector }) }];
  return { affinity: { [kind]: { requiredDuringSchedulingIgnoredDuringExecution: terms } } };
};
const relabelNamespace = patching(namespaces, ['default'], (random) => ({
  metadata: { labels: { team: random.pick(['a', 'b']) } },
}));

export const features: Readonly<Record<string, Feature>> = {
  cordons: {
    changes: [tolerate, patching(nodes, NODES, (random) => ({ spec: { unschedulable: random.chance(0.8) } }))],
  },
  taints: { changes: [tolerate, taint] },
  nodeSelectors: { spec: (random) => ({ nodeSelector: { [zone]: someZone(random) } }), changes: [relabelNode] },
  addedAffinity: { spec: () => ({ schedulerName: 'zone-1' }), changes: [relabelNode] },
  hostPorts: { spec: () => ({ initContainers: [{ name: 's', restartPolicy: 'Always', ports: [{ hostPort: 80 }] }] }) },
  resources: {
    spec: requests,
    changes: [
      patching(pods, PODS, (random) => ({ spec: requests(random) })),
      patching(pods, PODS, () => ({ status: { phase: 'Succeeded' } })),
      patching(nodes, NODES, (random) => ({ status: { allocatable: { cpu: random.pick(['1', '2', '3']) } } })),
    ],
  },
  extendedResources: {
    spec: (random) => ({
      containers: [{ name: 'c', resources: { requests: { 'example.com/tpu': random.pick(['1', '2']) } } }],
    }),
    changes: [
      patching(nodes, NODES, (random) => ({
        status: { allocatable: { 'example.com/tpu': random.pick([null, '0', '1', '2']) } },
      })),
      churning(deviceClasses, ['tpu', 'other-tpu'], (random) => ({
        spec: {
          extendedResourceName: 'example.com/tpu',
          selectors: [{ cel: { expression: String(random.chance(0.8)) } }],
        },
      })),
      churning(resourceSlices, ['tpus'], (random) => ({
        spec: {
          driver,
          pool: { name: 'tpus', generation: 0, resourceSliceCount: 1 },
          nodeSelector: inZone(random),
          devices: ['a', 'b', 'c', 'd', 'e', 'f'].map((name) => ({ name })),
        },
      })),
    ],
  },
  preemption: { spec: (random) => ({ ...requests(random), priority: random.integer(0, 2) }) },
  gates: {
    spec: () => ({ schedulingGates: [{ name: 'g' }] }),
    changes: [patching(pods, PODS, () => ({ spec: { schedulingGates: [] } }))],
  },
  podAffinity: { spec: affinity('podAffinity'), changes: [relabelNode, relabelPod, relabelNamespace] },
  podAntiAffinity: { spec: affinity('podAntiAffinity'), changes: [relabelNode, relabelPod, relabelNamespace] },
  spread: {
    spec: (random) => ({
      topologySpreadConstraints: [
        {
          ...topology(random),
          maxSkew: 1,
          minDomains: random.integer(1, 3),
          whenUnsatisfiable: 'DoNotSchedule',
          nodeTaintsPolicy: random.pick(['Honor', 'Ignore']),
        },
      ],
    }),
    changes: [relabelNode, relabelPod, terminate, taint, tolerate],
  },
  disks: { spec: () => ({ volumes: [{ name: 'v', iscsi: { iqn: 'disk' } }] }) },
  boundClaims: {
    spec: usesClaim,
    initial: boundVolumes,
    changes: [
      relabelNode,
      churning(persistentVolumeClaims, VOLUMES, (random, name) =>
        boundClaim(name, random.pick(['ReadWriteOnce', 'ReadWriteOncePod'])),
      ),
      churning(persistentVolumes, VOLUMES, (random) =>
        random.pick([
          { metadata: { labels: { [zone]: someZone(random) } } },
          { spec: { nodeAffinity: { required: inZone(random) } } },
        ]),
      ),
    ],
  },
  volumeLimits: {
    spec: usesClaim,
    initial: [...boundVolumes, ...NODES.map((name) => ({ resource: csiNodes, name, patch: limit(1) }))],
    changes: [
      churning(csiNodes, NODES, (random) => limit(random.integer(0, 2))),
      churning(persistentVolumes, VOLUMES, (_random, name) => csiVolume(name)),
      churning(persistentVolumeClaims, VOLUMES, (_random, name) => boundClaim(name)),
      churning(volumeAttachments, NODES, (_random, nodeName) => ({
        spec: { attacher: driver, nodeName, source: { persistentVolumeName: 'u' } },
      })),
    ],
  },
  staticVolumes: {
    spec: usesClaim,
    initial: waitingClaims,
    changes: [
      relabelNode,
      churning(storageClasses, ['late'], () => lateClass('kubernetes.io/no-provisioner')),
      patching(persistentVolumes, VOLUMES, (random) => ({
        spec: { storageClassName: 'late', capacity: size, nodeAffinity: { required: inZone(random) } },
      })),
    ],
  },
  capacity: {
    spec: usesClaim,
    initial: [
      ...waitingClaims,
      { resource: storageClasses, name: 'late', patch: lateClass(driver) },
      { resource: csiDrivers, name: driver, patch: { spec: { storageCapacity: true } } },
    ],
    changes: [
      relabelNode,
      churning(csiDrivers, [driver], (random) => ({ spec: { storageCapacity: random.chance(0.7) } })),
      churning(csiStorageCapacities, ['c'], (random) => ({
        storageClassName: 'late',
        capacity: random.pick(['0', '1Gi']),
        nodeTopology: { matchLabels: { [zone]: someZone(random) } },
      })),
    ],
  },
  'allocated devices': {
    spec: (random) => ({ resourceClaims: [{ name: 'g', ...random.pick([{ resourceClaimName: 'gpu' }, {}]) }] }),
    changes: [
      relabelNode,
      churning(resourceClaims, ['gpu'], (random) => ({
        spec: {},
        status: { allocation: { nodeSelector: inZone(random) } },
      })),
      // Such a pod needs no claim.
      patching(pods, PODS, () => ({ status: { resourceClaimStatuses: [{ name: 'g' }] } })),
    ],
  },
  'device allocation': {
    spec: (random) => ({ resourceClaims: [{ name: 'g', resourceClaimName: random.pick(VOLUMES) }] }),
    initial: [
      { resource: deviceClasses, name: 'gpu', patch: { spec: {} } },
      ...VOLUMES.map((name) => ({ resource: resourceClaims, name, patch: unallocatedClaim })),
    ],
    changes: [
      relabelNode,
      churning(resourceClaims, VOLUMES, () => unallocatedClaim),
      churning(deviceClasses, ['gpu'], (random) => ({
        spec: { selectors: [{ cel: { expression: String(random.chance(0.8)) } }] },
      })),
      ...['one', 'two'].map((name) =>
        churning(resourceSlices, [name], (random) => ({
          spec: {
            driver,
            pool: { name, generation: 0, resourceSliceCount: 1 },
            nodeSelector: inZone(random),
            devices: [{ name: 'gpu' }],
          },
        })),
      ),
    ],
  },
};

/** Generates a history. It updates only nodes and pods that exist. */
export function* randomChanges(random: SeededRandom, used: readonly Feature[], length: number): Generator<Change> {
  const existing = new Set<string>();
  const nodeNames = NODES.slice(0, random.integer(1, NODES.length));
  const newNode = (name: string) => ({
    metadata: { labels: { 'kubernetes.io/hostname': name, [zone]: someZone(random) } },
    status: { allocatable: { cpu: '2', pods: '110' } },
  });
  const newPod = () => {
    const spec = { schedulerName: 'default-scheduler', containers: [{ name: 'c' }] };
    for (const feature of used) if (random.chance(0.8)) Object.assign(spec, feature.spec?.(random));
    if (random.chance(0.2)) Object.assign(spec, { nodeName: random.pick(nodeNames) });
    return { metadata: { labels: someApp(random) }, spec };
  };
  const updates = used.flatMap(({ changes = [] }) => changes);
  yield* used.flatMap(({ initial = [] }) => initial);
  for (let count = 0; count < length;) {
    if (updates.length > 0 && random.chance(0.55)) {
      const change = random.pick(updates)(random);
      if ((change.resource === nodes || change.resource === pods) && !existing.has(change.name)) continue;
      yield change;
    } else {
      const resource = random.chance(0.3) ? nodes : pods;
      const name = random.pick(resource === nodes ? nodeNames : PODS);
      if (!existing.has(name)) {
        existing.add(name);
        yield { resource, name, patch: resource === nodes ? newNode(name) : newPod() };
      } else if (random.chance(0.5)) {
        existing.delete(name);
        yield { resource, name };
      } else continue;
    }
    count++;
  }
}
