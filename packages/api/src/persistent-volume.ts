/** PV and PVC matching, shared by the binder and the scheduler (component-helpers/storage/volume). */
import { labelSelectorFrom } from './label-selector.ts';
import { nodeSelectorTermMatches } from './node-selector.ts';
import type { Node, PersistentVolume, PersistentVolumeClaim, Pod, StorageClass, Volume } from './object.ts';
import { claimNameOf } from './pod-references.ts';
import { parseQuantity, type Quantity } from './quantity.ts';
import { wellKnownLabels } from './well-known-names.ts';

/** The built-in provisioner, whose volumes are directories on nodes. */
export const LOCAL_PROVISIONER = 'naru.dev/local';

/** The names of the directories that hold its volumes: in the kubelet's root directory, and in `--local-volume-dir`. */
export const localVolumeDirectories = { inRootDir: 'local-volumes', onDisk: 'naru-volumes' } as const;

export const backupAnnotations = {
  /** On a claim: `false` leaves its data out of scheduled backups. */
  enabled: 'naru.dev/backup',
  /** On a claim: the longest time for which a backup may pause its pods. */
  pauseLimit: 'naru.dev/backup-pause-limit',
  /** On a volume: the RFC 3339 time of its latest copy in the repository. */
  lastBackup: 'naru.dev/last-backup',
  /** On a volume: why that copy is not consistent. Absent if it is. */
  inconsistency: 'naru.dev/last-backup-inconsistency',
} as const;

export const volumeAnnotations = {
  /** Deprecated. It takes precedence over a PersistentVolume's `spec.mountOptions`. */
  mountOptions: 'volume.beta.kubernetes.io/mount-options',
  /** On a claim: its binding was completed at some point. */
  bindCompleted: 'pv.kubernetes.io/bind-completed',
  /** The controller, not the user, made the binding, and so may undo it. */
  boundByController: 'pv.kubernetes.io/bound-by-controller',
  /** On a volume: the provisioner that created it and is responsible for deleting it. */
  provisionedBy: 'pv.kubernetes.io/provisioned-by',
  /** On a claim: the node that the scheduler chose for its first pod. */
  selectedNode: 'volume.kubernetes.io/selected-node',
  /** On a claim: the provisioner that should create its volume. */
  storageProvisioner: 'volume.kubernetes.io/storage-provisioner',
  betaStorageProvisioner: 'volume.beta.kubernetes.io/storage-provisioner',
  /** On a volume that still needs expansion on a node: the size of its file system. */
  preResizeCapacity: 'volume.alpha.kubernetes.io/pre-resize-capacity',
  /** On a claim: the driver's controller completes an expansion alone. */
  nodeExpansionNotRequired: 'volume.kubernetes.io/node-expansion-not-required',
  isDefaultClass: 'storageclass.kubernetes.io/is-default-class',
  /** Predates `spec.storageClassName` and overrides it. */
  betaStorageClass: 'volume.beta.kubernetes.io/storage-class',
} as const;

/** The provisioner of a StorageClass that has only statically provisioned volumes. */
export const NO_PROVISIONER = 'kubernetes.io/no-provisioner';

/** The storage class of a claim or volume. '' explicitly requests no class; undefined means that it is unset. */
export function storageClassNameOf({ metadata, spec }: PersistentVolumeClaim | PersistentVolume): string | undefined {
  return metadata.annotations?.[volumeAnnotations.betaStorageClass] ?? spec?.storageClassName;
}

/** The default StorageClass. If there are several, the newest wins, and ties are broken by name. */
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

/** Whether the volume's claimRef matches the claim's namespace and name, and also its UID if the reference has one. */
export function isVolumeBoundToClaim({ spec }: PersistentVolume, { metadata }: PersistentVolumeClaim): boolean {
  const claimRef = spec?.claimRef;
  return (
    claimRef !== undefined &&
    claimRef.name === metadata.name &&
    claimRef.namespace === metadata.namespace &&
    ((claimRef.uid ?? '') === '' || claimRef.uid === metadata.uid)
  );
}

/** Whether the claim's binding is complete. */
export function isClaimBound({ metadata, spec }: PersistentVolumeClaim): boolean {
  return (spec?.volumeName ?? '') !== '' && metadata.annotations?.[volumeAnnotations.bindCompleted] !== undefined;
}

/** Whether the node satisfies the volume's node affinity. */
export function volumeMatchesNode({ spec }: PersistentVolume, node: Node): boolean {
  const required = spec?.nodeAffinity?.required;
  return required === undefined || required.nodeSelectorTerms.some((term) => nodeSelectorTermMatches(term, node));
}

/** Whether naru's own provisioner has created the volume. */
export const isLocalVolume = ({ metadata }: PersistentVolume): boolean =>
  metadata.annotations?.[volumeAnnotations.provisionedBy] === LOCAL_PROVISIONER;

/** The node affinity of a volume that only one node has. */
export const volumeOnNode = (hostname: string) => ({
  required: {
    nodeSelectorTerms: [{ matchExpressions: [{ key: wellKnownLabels.hostname, operator: 'In', values: [hostname] }] }],
  },
});

/** Undefined unless the volume is bound to one node. */
export function nodeOfVolume({ spec }: PersistentVolume): string | undefined {
  const names = (spec?.nodeAffinity?.required?.nodeSelectorTerms ?? [])
    .flatMap(({ matchExpressions = [] }) => matchExpressions)
    .flatMap(({ key, operator, values = [] }) => (key === wellKnownLabels.hostname && operator === 'In' ? values : []));
  return names.length === 1 ? names[0] : undefined;
}

export function hasVolumeMode({ spec }: PersistentVolume, claim: PersistentVolumeClaim): boolean {
  return (spec?.volumeMode ?? 'Filesystem') === (claim.spec?.volumeMode ?? 'Filesystem');
}

export function hasAccessModes({ spec }: PersistentVolume, claim: PersistentVolumeClaim): boolean {
  return new Set(claim.spec?.accessModes).isSubsetOf(new Set(spec?.accessModes));
}

/**
 * Finds the best volume for a claim: one that is pre-bound to it, or else the smallest of those with the fewest access modes.
 * @param options.node considers only volumes whose node affinity this node satisfies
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

/** Returns a copy of the volume with its claimRef set to the claim, or the same object if it is already bound to it. */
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

/** A pod volume's reference to a PVC. The PVC of an ephemeral volume must be owned by the pod. */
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

/** Returns upstream's error message if the pod does not own its ephemeral volume's PVC, and otherwise undefined. */
export function ephemeralClaimOwnerError(pod: Pod, claim: PersistentVolumeClaim): string | undefined {
  const { name = '', namespace = '', ownerReferences = [] } = claim.metadata;
  if (ownerReferences.some(({ uid, controller }) => controller === true && uid === pod.metadata.uid)) return undefined;
  return `PVC ${namespace}/${name} was not created for pod ${pod.metadata.namespace}/${pod.metadata.name} (pod is not owner)`;
}
