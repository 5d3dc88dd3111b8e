/** Decides which nodes a volume is attached to and detached from (pkg/controller/volume/attachdetach). */
import {
  isConditionTrue,
  wellKnownTaints,
  type Node,
  type PersistentVolume,
  type Pod,
  type Stored,
  type VolumeAttachment,
} from '@naru/api';

/** How long to wait for an unready node to unmount before force-detaching (upstream's maxWaitForUnmountDuration). */
export const MAX_WAIT_FOR_UNMOUNT_MS = 6 * 60_000;

interface AttachmentFacts {
  readonly volume: PersistentVolume;
  /** Nodes with pods that use the volume, ordered by their oldest pod. */
  readonly wanted: readonly string[];
  readonly attachments: readonly Stored<VolumeAttachment>[];
  node(name: string): Node | undefined;
  /** The volume's name in `node.status.volumesInUse`. */
  readonly uniqueName: string;
  /** How long no pod has needed the attachment. */
  unwantedMs(attachment: Stored<VolumeAttachment>): number;
}

interface AttachmentPlan {
  readonly attach: readonly string[];
  readonly detach: readonly Stored<VolumeAttachment>[];
  /** Nodes that must wait until the volume is detached from another node. */
  readonly blocked: readonly string[];
  /** Time until the next forced detach is due. */
  readonly requeueAfterMs: number | undefined;
}

/** Whether the volume can be attached to several nodes. */
function mayMultiAttach({ spec }: PersistentVolume): boolean {
  const { accessModes = [] } = spec ?? {};
  return accessModes.length === 0 || accessModes.some((mode) => mode === 'ReadWriteMany' || mode === 'ReadOnlyMany');
}

export function planAttachments(facts: AttachmentFacts): AttachmentPlan {
  const { volume, wanted, attachments } = facts;
  const nodesOf = attachments.map(({ spec }) => spec.nodeName);
  const missing = wanted.filter((name) => !nodesOf.includes(name));
  const exclusive = !mayMultiAttach(volume);
  const attach = exclusive ? missing.slice(0, nodesOf.length === 0 ? 1 : 0) : missing;
  const waits = attachments
    .filter(({ metadata, spec }) => !wanted.includes(spec.nodeName) && metadata.deletionTimestamp === undefined)
    .map((attachment) => ({ attachment, ms: untilDetached(facts, attachment) }));
  const later = waits.map(({ ms }) => ms).filter((ms) => ms > 0 && ms < Infinity);
  return {
    attach,
    detach: waits.filter(({ ms }) => ms <= 0).map(({ attachment }) => attachment),
    blocked: missing.filter((name) => !attach.includes(name)),
    requeueAfterMs: later.length === 0 ? undefined : Math.min(...later),
  };
}

/**
 * Milliseconds until an unneeded attachment may be detached. A ready node must first report the volume unmounted, unless it is
 * tainted out-of-service. An unready or deleted node is force-detached after a timeout.
 */
function untilDetached(facts: AttachmentFacts, attachment: Stored<VolumeAttachment>): number {
  const node = facts.node(attachment.spec.nodeName);
  if (node !== undefined) {
    if (node.status?.volumesInUse?.includes(facts.uniqueName) !== true) return 0;
    if (node.spec?.taints?.some(({ key }) => key === wellKnownTaints.outOfService) === true) return 0;
    if (isConditionTrue(node.status.conditions, 'Ready')) return Infinity;
  }
  return MAX_WAIT_FOR_UNMOUNT_MS - facts.unwantedMs(attachment);
}

/** The Multi-Attach event message. It names only the blocking pods in the waiting pod's own namespace. */
export function multiAttachMessage(volume: PersistentVolume, pod: Pod, holders: readonly Pod[]): string {
  const names = holders
    .filter(({ metadata }) => metadata.namespace === pod.metadata.namespace)
    .map(({ metadata }) => metadata.name);
  const others = holders.length - names.length;
  const elsewhere = `${others} pod(s) in different namespaces`;
  let why = "Volume is already exclusively attached to one node and can't be attached to another";
  if (names.length > 0)
    why = `Volume is already used by pod(s) ${names.join(', ')}${others > 0 ? ` and ${elsewhere}` : ''}`;
  else if (others > 0) why = `Volume is already used by ${elsewhere}`;
  return `Multi-Attach error for volume "${volume.metadata.name}" ${why}`;
}
