/** Finds the API objects that a pod references and its node must read (k8s.io/kubernetes/pkg/api/v1/pod). */
import { namespaceOf } from './object-meta.ts';
import type { Model, PersistentVolume, Pod, PodSpec, Volume } from './object.ts';
import { allContainers } from './pod-containers.ts';

/** Marks mirror pods, which represent a kubelet's static pods in the API. */
export const mirrorAnnotation = 'kubernetes.io/config.mirror';

export function isMirrorPod({ metadata }: Pod): boolean {
  return metadata.annotations?.[mirrorAnnotation] !== undefined;
}

type Name = string | undefined;

function volumeSecrets(volume: Volume): readonly Name[] {
  const { azureFile, cephfs, cinder, flexVolume, iscsi, rbd, scaleIO, storageos } = volume;
  return [
    azureFile?.secretName,
    volume.secret?.secretName,
    volume.csi?.nodePublishSecretRef?.name,
    ...[cephfs, cinder, flexVolume, iscsi, rbd, scaleIO, storageos].map((source) => source?.secretRef?.name),
    ...(volume.projected?.sources ?? []).map(({ secret }) => secret?.name),
  ];
}

function secretsOf(spec: PodSpec): readonly Name[] {
  return [
    ...(spec.imagePullSecrets ?? []).map(({ name }) => name),
    ...allContainers(spec).flatMap(({ env = [], envFrom = [] }) => [
      ...env.map(({ valueFrom }) => valueFrom?.secretKeyRef?.name),
      ...envFrom.map(({ secretRef }) => secretRef?.name),
    ]),
    ...(spec.volumes ?? []).flatMap(volumeSecrets),
  ];
}

function configMapsOf(spec: PodSpec): readonly Name[] {
  return [
    ...allContainers(spec).flatMap(({ env = [], envFrom = [] }) => [
      ...env.map(({ valueFrom }) => valueFrom?.configMapKeyRef?.name),
      ...envFrom.map(({ configMapRef }) => configMapRef?.name),
    ]),
    ...(spec.volumes ?? []).flatMap(({ configMap, projected }) => [
      configMap?.name,
      ...(projected?.sources ?? []).map((source) => source.configMap?.name),
    ]),
  ];
}

/** The name of the PVC behind a pod's persistentVolumeClaim or ephemeral volume. */
export function claimNameOf(pod: Pod, { name, ephemeral, persistentVolumeClaim }: Volume): Name {
  return ephemeral === undefined ? persistentVolumeClaim?.claimName : `${pod.metadata.name ?? ''}-${name}`;
}

type ClaimStatus = Model<'V1PodResourceClaimStatus'>;

/** The claim statuses of each pod by name, because callers resolve all of its entries. */
const claimStatuses = new WeakMap<readonly ClaimStatus[], ReadonlyMap<string, ClaimStatus>>();

/**
 * The field that names the ResourceClaim of an entry of `spec.resourceClaims`: the entry itself, or its status.
 * Undefined until the claim of a template has been created. A status without a name means that the entry needs no claim.
 */
export function resolveResourceClaim(
  { status }: Pod,
  entry: { readonly name: string; readonly resourceClaimName?: string },
): { readonly resourceClaimName?: string } | undefined {
  if (entry.resourceClaimName !== undefined) return entry;
  const list = status?.resourceClaimStatuses;
  if (list === undefined) return undefined;
  if (!claimStatuses.has(list)) claimStatuses.set(list, new Map(list.map((each) => [each.name, each])));
  return claimStatuses.get(list)?.get(entry.name);
}

function resourceClaimsOf(pod: Pod): readonly Name[] {
  const { spec, status } = pod;
  return [
    ...(spec?.resourceClaims ?? []).map((entry) => resolveResourceClaim(pod, entry)?.resourceClaimName),
    status?.extendedResourceClaimStatus?.resourceClaimName,
  ];
}

/**
 * The objects that a pod references, as `resource/namespace/name`. Empty for a mirror pod: its node created it, so it must not
 * grant that node any access.
 */
export function referencesOf(pod: Pod): string[] {
  const { spec } = pod;
  if (spec === undefined || isMirrorPod(pod)) return [];
  const namespace = namespaceOf(pod);
  const all = {
    serviceaccounts: [spec.serviceAccountName],
    secrets: secretsOf(spec),
    configmaps: configMapsOf(spec),
    persistentvolumeclaims: (spec.volumes ?? []).map((volume) => claimNameOf(pod, volume)),
    resourceclaims: resourceClaimsOf(pod),
  };
  const found = Object.entries(all).flatMap(([resource, names]) =>
    names.filter((name) => name !== undefined && name !== '').map((name) => `${resource}/${namespace}/${name}`),
  );
  return [...new Set(found)];
}

const isNamed = (name: Name): boolean => name !== undefined && name !== '';

export function refersToSecrets(spec: PodSpec): boolean {
  return secretsOf(spec).some(isNamed);
}

/** The first kind of API object that a pod references, as upstream's messages name it. Undefined if it references none. */
export function referencedKind({ spec }: Pod): string | undefined {
  if (spec === undefined) return undefined;
  if (isNamed(spec.serviceAccountName)) return 'serviceaccounts';
  if (refersToSecrets(spec)) return 'secrets';
  if (configMapsOf(spec).some(isNamed)) return 'configmaps';
  if ((spec.resourceClaims ?? []).length > 0) return 'resourceclaims';
  for (const volume of spec.volumes ?? []) {
    const kind = kindBehind(volume);
    if (kind !== undefined) return kind;
  }
  return undefined;
}

function kindBehind(volume: Volume): string | undefined {
  if (volume.configMap !== undefined) return 'configmaps (via configmap volumes)';
  if (volume.secret !== undefined) return 'secrets (via secret volumes)';
  if (volume.csi !== undefined) return 'csidrivers (via CSI volumes)';
  if (volume.glusterfs !== undefined) return 'endpoints (via glusterFS volumes)';
  if (volume.persistentVolumeClaim !== undefined) return 'persistentvolumeclaims';
  if (volume.ephemeral !== undefined) return 'persistentvolumeclaims (via ephemeral volumes)';
  if (volume.azureFile !== undefined) return 'secrets (via azureFile volumes)';
  for (const source of volume.projected?.sources ?? []) {
    if (source.configMap !== undefined) return 'configmaps (via projected volumes)';
    if (source.secret !== undefined) return 'secrets (via projected volumes)';
    if (source.serviceAccountToken !== undefined) return 'serviceaccounts (via projected volumes)';
    if (source.clusterTrustBundle !== undefined) return 'clustertrustbundles';
    if (source.podCertificate !== undefined) return 'podcertificates';
    // Assume that any other source also references the API.
    if (source.downwardAPI === undefined) return Object.keys(source)[0] ?? 'an unknown source';
  }
  return undefined;
}

/** The Secrets that a node needs to mount the volume, as `namespace/name`. Controller-side Secrets are excluded. */
export function volumeSecretsOf({ spec }: PersistentVolume): string[] {
  if (spec === undefined) return [];
  const claimNamespace = spec.claimRef?.namespace ?? '';
  const { azureFile, cephfs, cinder, csi, flexVolume, iscsi, rbd, scaleIO, storageos } = spec;
  const references = [
    { name: azureFile?.secretName, namespace: azureFile?.secretNamespace },
    ...[cephfs, cinder, flexVolume, iscsi, rbd, scaleIO, storageos].map((source) => source?.secretRef),
    csi?.nodePublishSecretRef,
    csi?.nodeStageSecretRef,
    csi?.nodeExpandSecretRef,
  ];
  return references.flatMap((each) => {
    const { name = '', namespace = '' } = each ?? {};
    return name === '' ? [] : [`${namespace === '' ? claimNamespace : namespace}/${name}`];
  });
}
