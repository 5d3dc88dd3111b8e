/** Builds the parameters of CSI node calls from a pod's volumes (pkg/volume/csi). */
import { createHash } from 'node:crypto';
import { namespaceOf, type CSIDriver, type PersistentVolume, type Pod, type Stored, type Volume } from '@naru/api';
import { specOf } from '../../plan/pod-spec.ts';

type Strings = Readonly<Record<string, string>>;

export interface SecretReference {
  readonly namespace: string;
  readonly name: string;
}

/** A pod's CSI volume: a PersistentVolume or an inline ephemeral volume. */
export interface CsiVolume {
  /** The name of the volume's directories: the PersistentVolume's name, or an inline volume's name in the pod spec. */
  readonly specName: string;
  readonly driver: string;
  readonly volumeHandle: string;
  readonly lifecycle: 'Persistent' | 'Ephemeral';
  readonly isBlock: boolean;
  readonly fsType: string;
  readonly mountOptions: readonly string[];
  readonly accessModes: readonly string[];
  readonly readOnly: boolean;
  readonly attributes: Strings;
  readonly stageSecret: SecretReference | undefined;
  readonly publishSecret: SecretReference | undefined;
  readonly expandSecret: SecretReference | undefined;
}

function secretReference(
  reference: { readonly namespace?: string; readonly name?: string } | undefined,
  namespace = '',
): SecretReference | undefined {
  if (reference === undefined) return undefined;
  return { namespace: reference.namespace ?? namespace, name: reference.name ?? '' };
}

export function persistentCsiVolume(
  { metadata, spec = {} }: Stored<PersistentVolume>,
  source: NonNullable<NonNullable<PersistentVolume['spec']>['csi']>,
  { readOnly }: { readonly readOnly: boolean },
): CsiVolume {
  return {
    specName: metadata.name,
    driver: source.driver,
    volumeHandle: source.volumeHandle,
    lifecycle: 'Persistent',
    isBlock: spec.volumeMode === 'Block',
    fsType: source.fsType ?? '',
    mountOptions: spec.mountOptions ?? [],
    accessModes: spec.accessModes ?? [],
    readOnly,
    attributes: source.volumeAttributes ?? {},
    stageSecret: secretReference(source.nodeStageSecretRef),
    publishSecret: secretReference(source.nodePublishSecretRef),
    expandSecret: secretReference(source.nodeExpandSecretRef),
  };
}

export function ephemeralCsiVolume(pod: Stored<Pod>, name: string, source: NonNullable<Volume['csi']>): CsiVolume {
  const { namespace, uid } = pod.metadata;
  return {
    specName: name,
    driver: source.driver,
    volumeHandle: `csi-${createHash('sha256').update(`${uid}${name}`).digest('hex')}`,
    lifecycle: 'Ephemeral',
    isBlock: false,
    fsType: source.fsType ?? '',
    mountOptions: [],
    accessModes: ['ReadWriteOnce'],
    readOnly: source.readOnly ?? false,
    attributes: source.volumeAttributes ?? {},
    stageSecret: undefined,
    publishSecret: secretReference(source.nodePublishSecretRef, namespace),
    expandSecret: undefined,
  };
}

/** The volume's CSI VolumeCapability: access type and access mode. */
export function volumeCapability(
  { accessModes, fsType, mountOptions, isBlock }: CsiVolume,
  options: { readonly supportsSingleNodeMultiWriter: boolean; readonly mountGroup?: string | undefined },
): object {
  const single = options.supportsSingleNodeMultiWriter;
  const modes: Strings = {
    ReadWriteOnce: single ? 'SINGLE_NODE_MULTI_WRITER' : 'SINGLE_NODE_WRITER',
    ReadWriteOncePod: single ? 'SINGLE_NODE_SINGLE_WRITER' : 'SINGLE_NODE_WRITER',
    ReadOnlyMany: 'MULTI_NODE_READER_ONLY',
    ReadWriteMany: 'MULTI_NODE_MULTI_WRITER',
  };
  const accessMode = { mode: modes[accessModes[0] ?? 'ReadWriteOnce'] };
  if (isBlock) return { block: {}, accessMode };
  return { mount: { fsType, mountFlags: mountOptions, volumeMountGroup: options.mountGroup ?? '' }, accessMode };
}

/** Whether the pod's fsGroup is applied to the volume, according to the driver's fsGroupPolicy. */
export function belongsToFsGroup(volume: CsiVolume, driver: CSIDriver | undefined): boolean {
  const { fsGroupPolicy = 'ReadWriteOnceWithFSType' } = driver?.spec ?? {};
  if (fsGroupPolicy === 'None' || volume.readOnly || volume.isBlock) return false;
  const isSingleNode = volume.accessModes.some((mode) => mode === 'ReadWriteOnce' || mode === 'ReadWriteOncePod');
  return fsGroupPolicy === 'File' || (volume.fsType !== '' && isSingleNode);
}

/** The pod's entries in the volume context; empty unless the CSIDriver sets podInfoOnMount. */
export function podInfo(pod: Stored<Pod>, { lifecycle }: CsiVolume, driver: CSIDriver | undefined): Strings {
  if (driver?.spec.podInfoOnMount !== true) return {};
  const { name, uid } = pod.metadata;
  const namespace = namespaceOf(pod);
  return {
    'csi.storage.k8s.io/pod.name': name,
    'csi.storage.k8s.io/pod.namespace': namespace,
    'csi.storage.k8s.io/pod.uid': uid,
    'csi.storage.k8s.io/serviceAccount.name': specOf(pod).serviceAccountName ?? '',
    'csi.storage.k8s.io/ephemeral': String(lifecycle === 'Ephemeral'),
  };
}

/** @throws Error if the driver does not support the volume's lifecycle mode */
export function checkLifecycle({ lifecycle, driver: name }: CsiVolume, driver: CSIDriver | undefined): void {
  const modes = driver?.spec.volumeLifecycleModes ?? ['Persistent'];
  if (!modes.includes(lifecycle))
    throw new Error(`volume mode "${lifecycle}" not supported by driver ${name} (only supports ${modes.join(', ')})`);
}
