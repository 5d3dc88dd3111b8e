/** How claims and volumes find each other: what the binder and the scheduler have in common (component-helpers/storage/volume). */
import { labelSelectorFrom } from './label-selector.ts';
import { nodeSelectorTermMatches } from './node-selector.ts';
import type { Node, PersistentVolume, PersistentVolumeClaim, Pod, StorageClass, Volume } from './object.ts';
import { claimNameOf } from './pod-references.ts';
import { parseQuantity, type Quantity } from './quantity.ts';

/** The built-in provisioner, whose volumes are directories on nodes. */
export const LOCAL_PROVISIONER = 'naru.dev/local';

export const volumeAnnotations = {
  /** On a claim: it was bound once. */
  bindCompleted: 'pv.kubernetes.io/bind-completed',
  /** The controller chose the other side, not the user: it may take that back. */
  boundByController: 'pv.kubernetes.io/bound-by-controller',
  /** On a volume: who made it, and will delete it. */
  provisionedBy: 'pv.kubernetes.io/provisioned-by',
  /** On a claim: the node that the scheduler chose for its first pod. */
  selectedNode: 'volume.kubernetes.io/selected-node',
  /** On a claim: who is to make a volume for it. */
  storageProvisioner: 'volume.kubernetes.io/storage-provisioner',
  betaStorageProvisioner: 'volume.beta.kubernetes.io/storage-provisioner',
  isDefaultClass: 'storageclass.kubernetes.io/is-default-class',
  /** Predates `spec.storageClassName` and overrides it. */
  betaStorageClass: 'volume.beta.kubernetes.io/storage-class',
} as const;

/** A StorageClass with this provisioner has only volumes that somebody makes by hand. */
export const NO_PROVISIONER = 'kubernetes.io/no-provisioner';

/** The class of a claim or a volume: '' for none, undefined for a claim that says nothing of it. */
export function storageClassNameOf({ metadata, spec }: PersistentVolumeClaim | PersistentVolume): string | undefined {
  return metadata.annotations?.[volumeAnnotations.betaStorageClass] ?? spec?.storageClassName;
}

/** Of several default classes the newest counts; of as new ones, the first by name. */
export function defaultStorageClassOf<T extends StorageClass>(classes: readonly T[]): T | undefined {
  const created = ({ metadata }: StorageClass): string => metadata.creationTimestamp ?? '';
  return classes
    .filter(({ metadata }) => metadata.annotations?.[volumeAnnotations.isDefaultClass] === 'true')
    .toSorted((a, b) =>
      created(a) === created(b)
        ? (a.metadata.name ?? '').localeCompare(b.metadata.name ?? '')
        : created(b).localeCompare(created(a)),
    )[0];
}

export function storageOf(amounts: Readonly<Record<string, string>> | undefined): Quantity {
  return parseQuantity(amounts?.['storage'] ?? 0);
}

/** Whether the volume is kept for this claim: by its name, and by its uid if the volume says one. */
export function isVolumeBoundToClaim({ spec }: PersistentVolume, { metadata }: PersistentVolumeClaim): boolean {
  const claimRef = spec?.claimRef;
  return (
    claimRef !== undefined &&
    claimRef.name === metadata.name &&
    claimRef.namespace === metadata.namespace &&
    ((claimRef.uid ?? '') === '' || claimRef.uid === metadata.uid)
  );
}

/** Whether claim and volume have found each other for good. */
export function isClaimBound({ metadata, spec }: PersistentVolumeClaim): boolean {
  return (spec?.volumeName ?? '') !== '' && metadata.annotations?.[volumeAnnotations.bindCompleted] !== undefined;
}

/** Whether a node reaches the volume. */
export function volumeMatchesNode({ spec }: PersistentVolume, node: Node): boolean {
  const required = spec?.nodeAffinity?.required;
  return required === undefined || required.nodeSelectorTerms.some((term) => nodeSelectorTermMatches(term, node));
}

export function hasVolumeMode({ spec }: PersistentVolume, claim: PersistentVolumeClaim): boolean {
  return (spec?.volumeMode ?? 'Filesystem') === (claim.spec?.volumeMode ?? 'Filesystem');
}

export function hasAccessModes({ spec }: PersistentVolume, claim: PersistentVolumeClaim): boolean {
  return (claim.spec?.accessModes ?? []).every((mode) => spec?.accessModes?.includes(mode) === true);
}

/**
 * The volume that suits a claim best: one that is kept for it, else the smallest of those with the fewest access modes.
 * @param options.node only volumes that this node reaches
 */
export function findMatchingVolume<T extends PersistentVolume>(
  claim: PersistentVolumeClaim,
  volumes: Iterable<T>,
  options: { readonly node?: Node | undefined } = {},
): T | undefined {
  const { node } = options;
  const wanted = storageOf(claim.spec?.resources?.requests);
  const className = storageClassNameOf(claim) ?? '';
  const selector = claim.spec?.selector === undefined ? undefined : labelSelectorFrom(claim.spec.selector);
  let best: T | undefined;
  for (const volume of volumes) {
    const { metadata, spec } = volume;
    if (metadata.deletionTimestamp !== undefined || !hasVolumeMode(volume, claim)) continue;
    if (storageOf(spec?.capacity).compare(wanted) < 0) continue;
    const isReached = node === undefined || volumeMatchesNode(volume, node);
    if (isVolumeBoundToClaim(volume, claim)) return isReached ? volume : undefined;
    if (spec?.claimRef !== undefined || !isReached || !hasAccessModes(volume, claim)) continue;
    if ((storageClassNameOf(volume) ?? '') !== className || selector?.matches(metadata.labels ?? {}) === false)
      continue;
    if (best === undefined || compareVolumes(volume, best) < 0) best = volume;
  }
  return best;
}

function compareVolumes(a: PersistentVolume, b: PersistentVolume): number {
  const modes = (volume: PersistentVolume): number => volume.spec?.accessModes?.length ?? 0;
  return modes(a) - modes(b) || storageOf(a.spec?.capacity).compare(storageOf(b.spec?.capacity));
}

/** The volume as it is when it is kept for the claim; the same object if it is already. */
export function boundToClaim(volume: PersistentVolume, claim: PersistentVolumeClaim): PersistentVolume {
  const { claimRef } = volume.spec ?? {};
  const { name = '', namespace = '', uid = '', resourceVersion = '' } = claim.metadata;
  if (isVolumeBoundToClaim(volume, claim) && claimRef?.uid === uid) return volume;
  const isOurs = !isVolumeBoundToClaim(volume, claim);
  const annotations = isOurs
    ? { annotations: { ...volume.metadata.annotations, [volumeAnnotations.boundByController]: 'yes' } }
    : {};
  const reference = { apiVersion: 'v1', kind: 'PersistentVolumeClaim', namespace, name, uid, resourceVersion };
  return {
    ...volume,
    metadata: { ...volume.metadata, ...annotations },
    spec: { ...volume.spec, claimRef: reference },
  };
}

/** What a volume of a pod stands for: the claim's name, and whether the claim must be the pod's own. */
export interface ClaimReference {
  readonly volume: Volume;
  readonly claimName: string;
  readonly isEphemeral: boolean;
}

export function claimReferencesOf(pod: Pod): readonly ClaimReference[] {
  return (pod.spec?.volumes ?? []).flatMap((volume) => {
    const claimName = claimNameOf(pod, volume);
    return claimName === undefined ? [] : [{ volume, claimName, isEphemeral: volume.ephemeral !== undefined }];
  });
}

/** Why the claim is not the one of the pod's ephemeral volume, in upstream's words; undefined: it is. */
export function ephemeralClaimOwnerError(pod: Pod, claim: PersistentVolumeClaim): string | undefined {
  const { name = '', namespace = '', ownerReferences = [] } = claim.metadata;
  if (ownerReferences.some(({ uid, controller }) => controller === true && uid === pod.metadata.uid)) return undefined;
  return `PVC ${namespace}/${name} was not created for pod ${pod.metadata.namespace}/${pod.metadata.name} (pod is not owner)`;
}

/** @deprecated Use `volumeMatchesNode`. */
export const volumeIsAt = volumeMatchesNode;

/** @deprecated Use `ephemeralClaimOwnerError`. */
export const notClaimOfPod = ephemeralClaimOwnerError;
