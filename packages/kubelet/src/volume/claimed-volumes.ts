import {
  allContainers,
  namespaceOf,
  ephemeralClaimOwnerError,
  persistentVolumeClaims,
  persistentVolumes,
  volumeAnnotations,
  wellKnownFinalizers,
  type ClaimReference,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type Stored,
} from '@naru/api';
import type { Client } from '@naru/client';
import { messageOf } from '@naru/component';

export interface ClaimedVolume {
  readonly claim: PersistentVolumeClaim;
  readonly volume: Stored<PersistentVolume>;
}

/** The mount options of a volume that is not a CSI volume. As upstream, they are sorted, which decides between conflicting ones. */
export function mountOptionsOf({ metadata, spec }: PersistentVolume): readonly string[] {
  const options = metadata.annotations?.[volumeAnnotations.mountOptions]?.split(',') ?? spec?.mountOptions;
  return [...new Set(options)].filter((each) => each !== '').toSorted();
}

/** Fetches a pod's claim and its bound PersistentVolume, uncached as upstream. @throws Error if they are missing or unusable */
export async function findClaimedVolume(
  client: Client,
  pod: Stored<Pod>,
  reference: ClaimReference,
  signal?: AbortSignal,
): Promise<ClaimedVolume> {
  try {
    return await fetchClaimedVolume(client, pod, reference, signal);
  } catch (error) {
    const claim = `${namespaceOf(pod)}/${reference.claimName}`;
    throw new Error(`error processing PVC ${claim}: ${messageOf(error)}`, { cause: error });
  }
}

async function fetchClaimedVolume(
  client: Client,
  pod: Stored<Pod>,
  reference: ClaimReference,
  signal?: AbortSignal,
): Promise<ClaimedVolume> {
  const namespace = namespaceOf(pod);
  const { claimName, volume, isEphemeral } = reference;
  const options = signal === undefined ? {} : { signal };
  const fetched = async <T>(what: string, call: Promise<T>): Promise<T> => {
    try {
      return await call;
    } catch (error) {
      throw new Error(`failed to fetch ${what} from API server: ${messageOf(error)}`, { cause: error });
    }
  };
  const claim = await fetched('PVC', client.get(persistentVolumeClaims, claimName, { namespace, ...options }));
  const foreign = isEphemeral ? ephemeralClaimOwnerError(pod, claim) : undefined;
  if (foreign !== undefined) throw new Error(foreign);
  const volumeName = boundVolumeName(claim);
  const found = await fetched(`PV ${volumeName}`, client.get(persistentVolumes, volumeName, options));
  const uid = found.spec?.claimRef?.uid;
  if (uid !== claim.metadata.uid)
    throw new Error(
      `found PV object ${volumeName} but its pv.Spec.ClaimRef.UID ${uid ?? ''} does not point to claim.UID ${claim.metadata.uid}`,
    );
  checkMode(pod, volume.name, found);
  return { claim, volume: found };
}

function boundVolumeName({ metadata, spec, status }: PersistentVolumeClaim): string {
  const isProtected = metadata.finalizers?.includes(wellKnownFinalizers.pvcProtection) === true;
  if (metadata.deletionTimestamp !== undefined && !isProtected) throw new Error('PVC is being deleted');
  if (status?.phase !== 'Bound') throw new Error('PVC is not bound');
  if ((spec?.volumeName ?? '') === '') throw new Error('PVC has empty pvc.Spec.VolumeName');
  return spec?.volumeName ?? '';
}

function checkMode(pod: Stored<Pod>, volumeName: string, { spec }: Stored<PersistentVolume>): void {
  const mode = spec?.volumeMode ?? 'Filesystem';
  const containers = allContainers(pod.spec);
  const isUsed = (uses: readonly { readonly name: string }[] | undefined): boolean =>
    uses?.some(({ name }) => name === volumeName) === true;
  if (mode !== 'Filesystem' && containers.some(({ volumeMounts }) => isUsed(volumeMounts)))
    throw new Error(`volume ${volumeName} has volumeMode ${mode}, but is specified in volumeMounts`);
  if (mode !== 'Block' && containers.some(({ volumeDevices }) => isUsed(volumeDevices)))
    throw new Error(`volume ${volumeName} has volumeMode ${mode}, but is specified in volumeDevices`);
}
