/** Plans the provisioning, expansion and deletion of volumes that are directories on nodes. */
import {
  isLocalVolume,
  LOCAL_PROVISIONER,
  namespaceOf,
  storageClassNameOf,
  storageOf,
  volumeAnnotations,
  volumeOnNode,
  wellKnownLabels,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type StorageClass,
  type Stored,
} from '@naru/api';

/** Blocks a volume's removal until its data is deleted. The name is that of upstream's external provisioner library. */
export const PROVISIONER_FINALIZER = 'external-provisioner.volume.kubernetes.io/finalizer';

type ProvisionPlan =
  | { readonly kind: 'none' }
  | { readonly kind: 'refuse'; readonly message: string }
  | { readonly kind: 'provision'; readonly nodeName: string; readonly volumeName: string };

/** Decides whether to provision a local volume for the claim, and on which node. */
export function planProvision(claim: PersistentVolumeClaim, storageClass: StorageClass | undefined): ProvisionPlan {
  const { metadata, spec } = claim;
  const { storageProvisioner, selectedNode } = volumeAnnotations;
  if (metadata.annotations?.[storageProvisioner] !== LOCAL_PROVISIONER || (spec?.volumeName ?? '') !== '')
    return { kind: 'none' };
  if (metadata.deletionTimestamp !== undefined || storageClass?.provisioner !== LOCAL_PROVISIONER)
    return { kind: 'none' };
  const refuse = (why: string): ProvisionPlan => ({
    kind: 'refuse',
    message: `failed to provision volume with StorageClass "${storageClass.metadata.name}": ${why}`,
  });
  const nodeName = metadata.annotations[selectedNode];
  // After a failure, the scheduler chooses a node again.
  if (nodeName === undefined && storageClass.volumeBindingMode === 'WaitForFirstConsumer') return { kind: 'none' };
  if (nodeName === undefined) return refuse('local volumes require volumeBindingMode WaitForFirstConsumer');
  if (spec?.volumeMode === 'Block') return refuse('volumeMode Block is not supported: local volumes are directories');
  if (spec?.selector !== undefined) return refuse('claim.spec.selector is not supported');
  if (spec?.dataSource !== undefined || spec?.dataSourceRef !== undefined)
    return refuse('dataSource is not supported: local volumes start empty');
  if (Object.keys(storageClass.parameters ?? {}).length > 0)
    return refuse(`unknown parameter "${Object.keys(storageClass.parameters ?? {})[0]}"`);
  return { kind: 'provision', nodeName, volumeName: `pvc-${metadata.uid}` };
}

export function newLocalVolume(
  claim: Stored<PersistentVolumeClaim>,
  storageClass: Stored<StorageClass>,
  at: { readonly name: string; readonly path: string; readonly node: Stored<Node> },
): PersistentVolume {
  const { reclaimPolicy = 'Delete', mountOptions = [] } = storageClass;
  const hostname = at.node.metadata.labels?.[wellKnownLabels.hostname] ?? at.node.metadata.name;
  const { name, uid, resourceVersion = '' } = claim.metadata;
  const namespace = namespaceOf(claim);
  const storageClassName = storageClassNameOf(claim);
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: {
      name: at.name,
      annotations: { [volumeAnnotations.provisionedBy]: LOCAL_PROVISIONER },
      ...(reclaimPolicy === 'Delete' ? { finalizers: [PROVISIONER_FINALIZER] } : {}),
    },
    spec: {
      accessModes: claim.spec?.accessModes ?? [],
      capacity: { storage: storageOf(claim.spec?.resources?.requests).toString() },
      claimRef: { apiVersion: 'v1', kind: 'PersistentVolumeClaim', namespace, name, uid, resourceVersion },
      local: { path: at.path },
      ...(mountOptions.length === 0 ? {} : { mountOptions }),
      nodeAffinity: volumeOnNode(hostname),
      persistentVolumeReclaimPolicy: reclaimPolicy,
      ...(storageClassName === undefined ? {} : { storageClassName }),
      volumeMode: 'Filesystem',
    },
  };
}

/** Decides whether to delete a local volume along with its directory, or only to remove its finalizer. */
export function planDeletion(volume: PersistentVolume): 'none' | 'delete' | 'remove-finalizer' {
  const { metadata, spec, status } = volume;
  const isDeleted = metadata.deletionTimestamp !== undefined;
  if (!isLocalVolume(volume) || status?.phase === 'Bound') return 'none';
  if (isDeleted && metadata.finalizers?.includes(PROVISIONER_FINALIZER) !== true) return 'none';
  if (spec?.persistentVolumeReclaimPolicy !== 'Delete') return isDeleted ? 'remove-finalizer' : 'none';
  return isDeleted || status?.phase === 'Released' || status?.phase === 'Failed' ? 'delete' : 'none';
}

/** The new size of a bound volume, or undefined if it already satisfies the claim's request. */
export function planExpansion(claim: PersistentVolumeClaim, volume: PersistentVolume): string | undefined {
  const wanted = storageOf(claim.spec?.resources?.requests);
  const present = storageOf(claim.status?.capacity);
  const isGrown = storageOf(volume.spec?.capacity).compare(wanted) >= 0 && present.compare(wanted) >= 0;
  return claim.status?.phase !== 'Bound' || isGrown ? undefined : wanted.toString();
}
