import { storageClassNameOf } from '@naru/api';
import { unschedulable, type Plugin, type QueueingHint, type VolumeSnapshot } from '../framework/plugin.ts';
import type { PodInfo } from '../framework/pod-info.ts';

const reason = 'node(s) exceed max volume count';

interface CsiVolumes {
  /** The CSI driver of each of the pod's volumes, keyed by a unique volume ID. */
  readonly ofPod: ReadonlyMap<string, string>;
  readonly volumes: VolumeSnapshot;
}

/** Maps each CSI volume of a pod to its driver. A volume that is not provisioned yet is identified by its claim. */
function csiVolumesOf({ namespace, claims }: PodInfo, volumes: VolumeSnapshot): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  for (const { claimName } of claims) {
    const claim = volumes.claim(namespace, claimName);
    if (claim === undefined) continue;
    const volume = volumes.volume(claim.spec?.volumeName ?? '');
    const { csi } = volume?.spec ?? {};
    if (csi !== undefined) found.set(`${csi.driver}/${csi.volumeHandle}`, csi.driver);
    if (volume !== undefined) continue;
    const provisioner = volumes.storageClass(storageClassNameOf(claim) ?? '')?.provisioner;
    if (provisioner !== undefined) found.set(`${provisioner}/${namespace}/${claimName}`, provisioner);
  }
  return found;
}

/** Maps each CSI volume that has a VolumeAttachment on the node to its driver. */
function attachedVolumesOf(nodeName: string, volumes: VolumeSnapshot): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  for (const { spec } of volumes.attachments(nodeName)) {
    const csi = volumes.volume(spec.source.persistentVolumeName ?? '')?.spec?.csi;
    if (csi !== undefined) found.set(`${spec.attacher}/${csi.volumeHandle}`, spec.attacher);
  }
  return found;
}

const namesOf = (claims: PodInfo['claims']): ReadonlySet<string> => new Set(claims.map(({ claimName }) => claimName));

/** A volume that another pod brings to a node needs no further slot there. */
const sharesClaim: QueueingHint = ({ namespace, claims }, event) =>
  event.kind === 'AssignedPodAdd' &&
  event.pod.namespace === namespace &&
  !namesOf(claims).isDisjointFrom(namesOf(event.pod.claims));

/** Enforces each CSI driver's volume limit per node, and its presence if it asks for that, as reported in the CSINode. */
export const nodeVolumeLimits: Plugin<CsiVolumes> = {
  name: 'NodeVolumeLimits',
  events: [
    { kind: 'AssignedPodAdd', hint: sharesClaim },
    {
      kind: 'AssignedPodDelete',
      hint: (_pod, event) => event.kind === 'AssignedPodDelete' && event.pod.claims.length > 0,
    },
    { kind: 'NodeAdd' },
    { kind: 'CSINodeChange' },
    { kind: 'CSIDriverChange' },
    { kind: 'VolumeAttachmentDelete' },
    { kind: 'PersistentVolumeClaimChange' },
    { kind: 'PersistentVolumeChange' },
    { kind: 'StorageClassChange' },
  ],
  preFilter(pod, { volumes }) {
    if (pod.claims.length === 0) return { kind: 'skip' };
    const ofPod = csiVolumesOf(pod, volumes);
    return ofPod.size === 0 ? { kind: 'skip' } : { kind: 'filter', state: { ofPod, volumes } };
  },
  filter(_pod, { name, pods }, { ofPod, volumes }) {
    const installed = volumes.csiNode(name)?.spec.drivers ?? [];
    for (const driver of ofPod.values())
      if (
        volumes.csiDriver(driver)?.spec.preventPodSchedulingIfMissing === true &&
        installed.every((each) => each.name !== driver)
      )
        return unschedulable(`${driver} CSI driver is not installed on the node`);
    const limits = new Map(
      installed.flatMap((driver) =>
        driver.allocatable?.count === undefined ? [] : [[driver.name, driver.allocatable.count] as const],
      ),
    );
    if (![...ofPod.values()].some((driver) => limits.has(driver))) return undefined;
    const inUse = new Map(pods.values().flatMap((other) => csiVolumesOf(other, volumes)));
    // As upstream, a volume that is still attached but that no pod uses counts both as attached and as new.
    const added = [...ofPod].filter(([id]) => !inUse.has(id)).map(([, driver]) => driver);
    const present = new Map([...inUse, ...attachedVolumesOf(name, volumes)]);
    const counts = Map.groupBy([...present.values(), ...added], (driver) => driver);
    for (const driver of new Set(added)) {
      const limit = limits.get(driver);
      if (limit !== undefined && (counts.get(driver)?.length ?? 0) > limit) return unschedulable(reason);
    }
    return undefined;
  },
};
