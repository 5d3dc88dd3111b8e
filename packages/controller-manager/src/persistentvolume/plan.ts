/** Plans the binding of claims and the reclaiming of volumes (pkg/controller/volume/persistentvolume). */
import {
  defaultStorageClassOf,
  findMatchingVolume,
  hasAccessModes,
  hasVolumeMode,
  isTerminalPhase,
  isVolumeBoundToClaim,
  storageClassNameOf,
  storageOf,
  tryParseQuantity,
  volumeAnnotations,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type StorageClass,
  type Stored,
} from '@naru/api';
import type { EventNote } from '@naru/client';

const normal = (reason: string, message: string): EventNote => ({ type: 'Normal', reason, message });
const warning = (reason: string, message: string): EventNote => ({ type: 'Warning', reason, message });

type ClaimPlan =
  /** Make the claim and the volume refer to each other, and set both to Bound. */
  | { readonly kind: 'bind'; readonly volume: Stored<PersistentVolume> }
  | { readonly kind: 'pending'; readonly event?: EventNote }
  | { readonly kind: 'lost'; readonly event: EventNote }
  /** Request a volume from an external provisioner. */
  | { readonly kind: 'provision'; readonly provisioner: string }
  /** Assign a default StorageClass that was added after the claim was created. */
  | { readonly kind: 'assign-class'; readonly storageClassName: string };

/** The cluster state needed to plan a claim. */
interface ClaimFacts {
  readonly claim: PersistentVolumeClaim;
  volume(name: string): Stored<PersistentVolume> | undefined;
  /** Volumes whose claimRef names the claim. */
  readonly reserved: readonly Stored<PersistentVolume>[];
  /** Volumes of the class that have no claimRef. */
  available(className: string): readonly Stored<PersistentVolume>[];
  storageClass(name: string): Stored<StorageClass> | undefined;
  storageClasses(): readonly Stored<StorageClass>[];
  /** Pods that use the claim. */
  readonly pods: readonly Pod[];
}

export function planClaim(facts: ClaimFacts): ClaimPlan {
  const { claim } = facts;
  const wasBound = claim.metadata.annotations?.[volumeAnnotations.bindCompleted] !== undefined;
  if (wasBound) return planBoundClaim(facts);
  return (claim.spec?.volumeName ?? '') === '' ? planUnboundClaim(facts) : planClaimOfVolume(facts);
}

function planBoundClaim({ claim, volume: find }: ClaimFacts): ClaimPlan {
  const lost = (reason: string, message: string): ClaimPlan => ({ kind: 'lost', event: warning(reason, message) });
  const { volumeName = '' } = claim.spec ?? {};
  if (volumeName === '')
    return lost('ClaimLost', 'Bound claim has lost reference to PersistentVolume. Data on the volume is lost!');
  const volume = find(volumeName);
  if (volume === undefined)
    return lost('ClaimLost', 'Bound claim has lost its PersistentVolume. Data on the volume is lost!');
  const { claimRef } = volume.spec ?? {};
  if (claimRef === undefined || claimRef.uid === claim.metadata.uid) return { kind: 'bind', volume };
  return lost('ClaimMisbound', 'Two claims are bound to the same volume, this one is bound incorrectly');
}

function planUnboundClaim(facts: ClaimFacts): ClaimPlan {
  const { claim, reserved } = facts;
  const className = storageClassNameOf(claim);
  const storageClass = className === undefined ? undefined : facts.storageClass(className);
  // With delayed binding, the scheduler chooses the volume to suit the first pod's node.
  const isDelayed = storageClass?.volumeBindingMode === 'WaitForFirstConsumer';
  const volume = findMatchingVolume(claim, [...reserved, ...(isDelayed ? [] : facts.available(className ?? ''))]);
  if (volume !== undefined) return { kind: 'bind', volume };
  if (className === undefined) {
    const found = defaultStorageClassOf(facts.storageClasses());
    if (found !== undefined) return { kind: 'assign-class', storageClassName: found.metadata.name };
  }
  if (isDelayed && claim.metadata.annotations?.[volumeAnnotations.selectedNode] === undefined)
    return { kind: 'pending', event: waitingEvent(facts.pods) };
  if (className === undefined || className === '')
    return {
      kind: 'pending',
      event: normal('FailedBinding', 'no persistent volumes available for this claim and no storage class is set'),
    };
  const failed = (message: string): ClaimPlan => ({ kind: 'pending', event: warning('ProvisioningFailed', message) });
  if (storageClass === undefined) return failed(`storageclass.storage.k8s.io "${className}" not found`);
  const { provisioner } = storageClass;
  return provisioner.startsWith('kubernetes.io/')
    ? failed(`no volume plugin matched name: ${provisioner}`)
    : { kind: 'provision', provisioner };
}

function waitingEvent(pods: readonly Pod[]): EventNote {
  const names = pods
    .filter(({ spec, status }) => (spec?.nodeName ?? '') === '' && !isTerminalPhase(status?.phase))
    .map(({ metadata }) => metadata.name);
  if (names.length === 0)
    return normal('WaitForFirstConsumer', 'waiting for first consumer to be created before binding');
  return normal(
    'WaitForPodScheduled',
    `waiting for pod${names.length > 1 ? 's' : ''} ${names.join(',')} to be scheduled`,
  );
}

/** Plans an unbound claim that requests a specific volume through `spec.volumeName`. */
function planClaimOfVolume({ claim, volume: find }: ClaimFacts): ClaimPlan {
  const { volumeName = '' } = claim.spec ?? {};
  const volume = find(volumeName);
  if (volume === undefined) return { kind: 'pending' };
  if (volume.spec?.claimRef === undefined) {
    const mismatch = mismatchOf(volume, claim);
    if (mismatch === undefined) return { kind: 'bind', volume };
    const message = `Cannot bind to requested volume "${volumeName}": ${mismatch}`;
    return { kind: 'pending', event: warning('VolumeMismatch', message) };
  }
  if (isVolumeBoundToClaim(volume, claim)) return { kind: 'bind', volume };
  const message = `volume "${volumeName}" already bound to a different claim.`;
  return { kind: 'pending', event: warning('FailedBinding', message) };
}

/** Returns the reason why the volume does not satisfy the claim, or undefined if it does. */
function mismatchOf(volume: Stored<PersistentVolume>, claim: PersistentVolumeClaim): string | undefined {
  const { metadata, spec } = volume;
  if (metadata.deletionTimestamp !== undefined) return `the volume is marked for deletion "${metadata.name}"`;
  if (storageOf(spec?.capacity).compare(storageOf(claim.spec?.resources?.requests)) < 0)
    return 'requested PV is too small';
  if ((storageClassNameOf(volume) ?? '') !== (storageClassNameOf(claim) ?? ''))
    return 'storageClassName does not match';
  if ((spec?.volumeAttributesClassName ?? '') !== (claim.spec?.volumeAttributesClassName ?? ''))
    return 'volumeAttributesClassName does not match';
  if (!hasVolumeMode(volume, claim)) return 'incompatible volumeMode';
  return hasAccessModes(volume, claim) ? undefined : 'incompatible accessMode';
}

/** The capacity of a newly bound claim. If the volume's file system is still smaller, its size makes the kubelet expand it. */
export function initialCapacity({ metadata, spec }: PersistentVolume): Record<string, string> | undefined {
  const size = tryParseQuantity(metadata.annotations?.[volumeAnnotations.preResizeCapacity] ?? '');
  return size === undefined ? spec?.capacity : { storage: size.toString() };
}

type VolumePlan =
  | { readonly kind: 'phase'; readonly phase: 'Available' | 'Bound' }
  /** The volume has lost its claim. Set it to Released and apply its reclaim policy. */
  | { readonly kind: 'reclaim' }
  /** The volume's claim is bound to a different volume. */
  | { readonly kind: 'unbind' }
  /** Enqueue the claim, whose sync completes the binding. */
  | { readonly kind: 'sync-claim'; readonly mismatch?: boolean };

/** @param claim the claim that the volume's claimRef points to; undefined if it is gone or has a different UID */
export function planVolume(volume: Stored<PersistentVolume>, claim: PersistentVolumeClaim | undefined): VolumePlan {
  const { claimRef, persistentVolumeReclaimPolicy } = volume.spec ?? {};
  if ((claimRef?.uid ?? '') === '') return { kind: 'phase', phase: 'Available' };
  if (claim === undefined) return { kind: 'reclaim' };
  const { volumeName = '' } = claim.spec ?? {};
  if (volumeName === '') return { kind: 'sync-claim', mismatch: !hasVolumeMode(volume, claim) };
  if (volumeName === volume.metadata.name) return { kind: 'phase', phase: 'Bound' };
  const isMadeForClaim = volume.metadata.annotations?.[volumeAnnotations.provisionedBy] !== undefined;
  return isMadeForClaim && persistentVolumeReclaimPolicy === 'Delete' ? { kind: 'reclaim' } : { kind: 'unbind' };
}

/** The warning for a released volume whose reclaim policy cannot be applied. Undefined if this controller need not act. */
export function reclaimFailure({ metadata, spec }: Stored<PersistentVolume>): EventNote | undefined {
  switch (spec?.persistentVolumeReclaimPolicy) {
    case 'Recycle':
      return warning('VolumeFailedRecycle', 'No recycler plugin found for the volume!');
    case 'Delete': {
      const provisioner = metadata.annotations?.[volumeAnnotations.provisionedBy] ?? '';
      // The CSI driver or external provisioner deletes the volume.
      if (spec.csi !== undefined || (provisioner !== '' && !provisioner.startsWith('kubernetes.io/'))) return undefined;
      const message = `error getting deleter volume plugin for volume "${metadata.name}": no deletable volume plugin matched`;
      return warning('VolumeFailedDelete', message);
    }
    default:
      return undefined;
  }
}
