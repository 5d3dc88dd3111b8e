import {
  findMatchingVolume,
  isClaimBound,
  labelSelectorFrom,
  NO_PROVISIONER,
  ephemeralClaimOwnerError,
  storageClassNameOf,
  storageOf,
  volumeAnnotations,
  volumeMatchesNode,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type StorageClass,
  type Stored,
} from '@naru/api';
import { unresolvable, type Plugin, type QueueingHint, type VolumeSnapshot } from '../framework/plugin.ts';
import type { PodInfo } from '../framework/pod-info.ts';
import { scoreOnLine, type UtilizationShapePoint } from './node-resources-fit.ts';

export const VOLUME_BINDING = 'VolumeBinding';

const reasons = {
  noVolume: "node(s) didn't find available persistent volumes to bind",
  elsewhere: 'node(s) had volume node affinity conflict',
  noSpace: 'node(s) did not have enough free storage',
  gone: 'node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)',
} as const;

/** A pod's claims, split into bound ones and unbound WaitForFirstConsumer ones. */
interface PodClaims {
  readonly bound: readonly PersistentVolumeClaim[];
  readonly toBind: readonly PersistentVolumeClaim[];
  readonly volumes: VolumeSnapshot;
}

/** The static bindings and the dynamic provisioning that a pod needs on a given node. */
interface PodVolumes {
  readonly bindings: readonly { readonly claim: PersistentVolumeClaim; readonly volume: PersistentVolume }[];
  readonly provisions: readonly PersistentVolumeClaim[];
}

/** Classifies the pod's claims, or returns upstream's message if a claim makes the pod unschedulable on every node. */
function claimsOf(pod: PodInfo, volumes: VolumeSnapshot): PodClaims | string {
  const bound: PersistentVolumeClaim[] = [];
  const toBind: PersistentVolumeClaim[] = [];
  let isWaiting = false;
  for (const { claimName, isEphemeral } of pod.claims) {
    const claim = volumes.claim(pod.namespace, claimName);
    if (claim === undefined)
      return isEphemeral
        ? `waiting for ephemeral volume controller to create the persistentvolumeclaim "${claimName}"`
        : `persistentvolumeclaim "${claimName}" not found`;
    const { volumeName = '' } = claim.spec ?? {};
    if (claim.status?.phase === 'Lost')
      return `persistentvolumeclaim "${claimName}" bound to non-existent persistentvolume "${volumeName}"`;
    if (claim.metadata.deletionTimestamp !== undefined) return `persistentvolumeclaim "${claimName}" is being deleted`;
    const foreign = isEphemeral ? ephemeralClaimOwnerError(pod.pod, claim) : undefined;
    if (foreign !== undefined) return foreign;
    if (isClaimBound(claim)) bound.push(claim);
    else if (volumeName === '' && classOf(claim, volumes)?.volumeBindingMode === 'WaitForFirstConsumer')
      toBind.push(claim);
    else isWaiting = true;
  }
  return isWaiting ? 'pod has unbound immediate PersistentVolumeClaims' : { bound, toBind, volumes };
}

const classOf = (claim: PersistentVolumeClaim, volumes: VolumeSnapshot): Stored<StorageClass> | undefined =>
  volumes.storageClass(storageClassNameOf(claim) ?? '');

/** Plans the pod's volume bindings on this node, or returns the reasons why the node does not fit. */
function findPodVolumes({ bound, toBind, volumes }: PodClaims, node: Stored<Node>): PodVolumes | readonly string[] {
  for (const claim of bound) {
    const volume = volumes.volume(claim.spec?.volumeName ?? '');
    if (volume === undefined) return [reasons.gone];
    if (!volumeMatchesNode(volume, node)) return [reasons.elsewhere];
  }
  const bindings: { claim: PersistentVolumeClaim; volume: PersistentVolume }[] = [];
  const provisions: PersistentVolumeClaim[] = [];
  const taken = new Set<PersistentVolume>();
  // Match the smallest claim first, as upstream does.
  for (const claim of toBind.toSorted((a, b) => requestOf(a).compare(requestOf(b)))) {
    const selected = claim.metadata.annotations?.[volumeAnnotations.selectedNode];
    if (selected !== undefined && selected !== node.metadata.name) return [reasons.noVolume];
    const free = volumes.candidates(claim).filter((each) => !taken.has(each));
    const volume = selected === undefined ? findMatchingVolume(claim, free, { node }) : undefined;
    if (volume === undefined) {
      const problem = provisionProblem(claim, node, volumes);
      if (problem !== undefined) return [problem];
      provisions.push(claim);
    } else {
      taken.add(volume);
      bindings.push({ claim, volume });
    }
  }
  return { bindings, provisions };
}

const requestOf = ({ spec }: PersistentVolumeClaim) => storageOf(spec?.resources?.requests);

/** The reason why the claim cannot be provisioned for this node; undefined if it can. */
function provisionProblem(
  claim: PersistentVolumeClaim,
  node: Stored<Node>,
  volumes: VolumeSnapshot,
): string | undefined {
  const storageClass = classOf(claim, volumes);
  if (storageClass === undefined || storageClass.provisioner === NO_PROVISIONER) return reasons.noVolume;
  const { labels = {} } = node.metadata;
  const terms = storageClass.allowedTopologies ?? [];
  const isAllowed = terms.some(
    ({ matchLabelExpressions = [] }) =>
      matchLabelExpressions.length > 0 &&
      matchLabelExpressions.every(({ key, values }) => labels[key] !== undefined && values.includes(labels[key])),
  );
  if (terms.length > 0 && !isAllowed) return reasons.noVolume;
  const isPublished = volumes.csiDriver(storageClass.provisioner)?.spec.storageCapacity === true;
  return !isPublished || capacityFor(claim, node, volumes) !== undefined ? undefined : reasons.noSpace;
}

/** A CSIStorageCapacity of the node that is large enough for the claim. */
function capacityFor(claim: PersistentVolumeClaim, node: Stored<Node>, volumes: VolumeSnapshot) {
  const wanted = requestOf(claim);
  return volumes
    .capacities(storageClassNameOf(claim) ?? '')
    .find(
      ({ capacity, maximumVolumeSize, nodeTopology }) =>
        storageOf({ storage: maximumVolumeSize ?? capacity ?? '0' }).compare(wanted) >= 0 &&
        nodeTopology !== undefined &&
        labelSelectorFrom(nodeTopology).matches(node.metadata.labels ?? {}),
    );
}

/** The percentage that the pod would use of each class's storage: of the existing volumes it binds, or else of the free capacity. */
function utilizations({ bindings, provisions }: PodVolumes, node: Stored<Node>, volumes: VolumeSnapshot): number[] {
  const uses =
    bindings.length > 0
      ? bindings.map(({ claim, volume }) => ({ claim, source: volume, size: storageOf(volume.spec?.capacity) }))
      : provisions.flatMap((claim) => {
          const source = capacityFor(claim, node, volumes);
          return source?.capacity === undefined ? [] : { claim, source, size: storageOf({ storage: source.capacity }) };
        });
  return [...Map.groupBy<unknown, (typeof uses)[number]>(uses, ({ claim }) => storageClassNameOf(claim)).values()].map(
    (ofClass) => {
      const requested = ofClass.reduce((sum, { claim }) => sum + requestOf(claim).toNumber(), 0);
      const sizes = new Map(ofClass.map(({ source, size }) => [source, size.toNumber()]));
      const total = sizes.values().reduce((sum, size) => sum + size, 0);
      return requested >= total ? 100 : Math.trunc((requested * 100) / total);
    },
  );
}

/** Plans the pod's volume bindings on its chosen node; undefined if there is nothing to bind or no plan is possible. */
export function podVolumesAt(pod: PodInfo, node: Stored<Node>, volumes: VolumeSnapshot): PodVolumes | undefined {
  if (pod.claims.length === 0) return undefined;
  const claims = claimsOf(pod, volumes);
  if (typeof claims === 'string' || claims.toBind.length === 0) return undefined;
  const found = findPodVolumes(claims, node);
  return 'bindings' in found ? found : undefined;
}

const usesClaim: QueueingHint = ({ namespace, claims }, event) =>
  event.kind === 'PersistentVolumeClaimChange' &&
  event.claim.metadata.namespace === namespace &&
  claims.some(({ claimName }) => claimName === event.claim.metadata.name);

/** Prefers the node with the most free storage. */
const defaultShape = [
  { utilization: 0, score: 10 },
  { utilization: 100, score: 0 },
];

/** Requires each of the pod's claims to be bound, or bindable, to a volume that the node can access, and scores its storage. */
export const volumeBinding = (
  shape: readonly UtilizationShapePoint[] = defaultShape,
): Plugin<PodClaims, PodClaims> => ({
  name: VOLUME_BINDING,
  events: [
    { kind: 'PersistentVolumeClaimChange', hint: usesClaim },
    { kind: 'PersistentVolumeChange' },
    { kind: 'StorageClassChange' },
    { kind: 'CSIDriverChange' },
    { kind: 'CSIStorageCapacityChange' },
    { kind: 'NodeAdd' },
    { kind: 'NodeUpdate' },
  ],
  preFilter(pod, { volumes }) {
    if (pod.claims.length === 0) return { kind: 'skip' };
    const claims = claimsOf(pod, volumes);
    if (typeof claims === 'string') return { kind: 'rejected', rejection: unresolvable(claims) };
    return { kind: 'filter', state: claims };
  },
  filter(_pod, { node }, claims) {
    if (node === undefined) return unresolvable(reasons.elsewhere);
    const found = findPodVolumes(claims, node);
    return 'bindings' in found ? undefined : unresolvable(...found);
  },
  preScore(pod, _nodes, { volumes }) {
    const claims = pod.claims.length === 0 ? '' : claimsOf(pod, volumes);
    return typeof claims === 'string' || claims.toBind.length === 0 ? undefined : claims;
  },
  score(_pod, { node }, claims) {
    const found = node && findPodVolumes(claims, node);
    if (node === undefined || found === undefined || !('bindings' in found)) return 0;
    const scores = utilizations(found, node, claims.volumes).map((each) => scoreOnLine(shape, each));
    return scores.length === 0 ? 0 : Math.round(scores.reduce((sum, each) => sum + each) / scores.length);
  },
});
