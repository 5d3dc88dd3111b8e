import { statSync, type Stats } from 'node:fs';
import {
  notClaimOfPod,
  persistentVolumeClaims,
  persistentVolumes,
  type ClaimReference,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
} from '@naru/api';
import type { Client } from '@naru/client';
import { messageOf } from '../errors.ts';
import type { LocalVolumes } from '../node/local-volumes.ts';
import { allContainers } from '../plan/pod-spec.ts';
import { setUpHostPath } from './host-path.ts';

export interface ClaimedVolume {
  readonly claim: PersistentVolumeClaim;
  readonly volume: PersistentVolume;
}

/** Where a claim of a pod is on this node. */
export interface ClaimPlace {
  /** The volume's in the pod. */
  readonly name: string;
  readonly claimName: string;
  readonly path: string;
}

/** Finds the volume behind a pod's claim, as upstream's kubelet does: by what the API says, each time. @throws Error */
export async function findClaimedVolume(
  client: Client,
  pod: Pod,
  reference: ClaimReference,
  signal?: AbortSignal,
): Promise<ClaimedVolume> {
  const { namespace = '' } = pod.metadata;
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
  const foreign = isEphemeral ? notClaimOfPod(pod, claim) : undefined;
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
  const isProtected = metadata.finalizers?.includes('kubernetes.io/pvc-protection') === true;
  if (metadata.deletionTimestamp !== undefined && !isProtected) throw new Error('PVC is being deleted');
  if (status?.phase !== 'Bound') throw new Error('PVC is not bound');
  if ((spec?.volumeName ?? '') === '') throw new Error('PVC has empty pvc.Spec.VolumeName');
  return spec?.volumeName ?? '';
}

function checkMode(pod: Pod, volumeName: string, { spec }: PersistentVolume): void {
  const mode = spec?.volumeMode ?? 'Filesystem';
  const containers = allContainers(pod);
  const isUsed = (uses: readonly { readonly name: string }[] | undefined): boolean =>
    uses?.some(({ name }) => name === volumeName) === true;
  if (mode !== 'Filesystem' && containers.some(({ volumeMounts }) => isUsed(volumeMounts)))
    throw new Error(`volume ${volumeName} has volumeMode ${mode}, but is specified in volumeMounts`);
  if (mode !== 'Block' && containers.some(({ volumeDevices }) => isUsed(volumeDevices)))
    throw new Error(`volume ${volumeName} has volumeMode ${mode}, but is specified in volumeDevices`);
}

/** Where a volume is that needs no driver, and whether its files may be given to the pod's group. @throws Error */
export function locateVolume(
  volume: PersistentVolume,
  localVolumes: Pick<LocalVolumes, 'pathOf'>,
): { readonly path: string; readonly isOwned: boolean } {
  const { spec = {} } = volume;
  if (spec.hostPath !== undefined) return { path: setUpHostPath(spec.hostPath), isOwned: false };
  if (spec.local === undefined) throw new Error('no volume plugin matched');
  const path = localVolumes.pathOf(volume);
  const stat: Stats | undefined = statSync(path, { throwIfNoEntry: false });
  if (stat === undefined) throw new Error(`path "${path}" does not exist`);
  const isBlock = spec.volumeMode === 'Block';
  if (isBlock ? !stat.isBlockDevice() : !stat.isDirectory())
    throw new Error(`path "${path}" is not a ${isBlock ? 'block device' : 'directory'}`);
  return { path, isOwned: !isBlock };
}
