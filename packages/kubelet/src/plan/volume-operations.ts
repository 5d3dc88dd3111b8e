/** Plans the volume reconciler's operations from the desired and actual state (upstream's volumemanager/reconciler). */

/** A claim or an inline CSI volume that a pod needs. */
export interface DesiredVolumeFacts {
  readonly podUid: string;
  /** The volume's name in the pod spec. */
  readonly name: string;
  /** Identifies the storage across pods; undefined until the claim is resolved. */
  readonly uniqueName: string | undefined;
  /** The next operation that the volume needs. */
  readonly next: 'resolve' | 'mount' | 'nothing';
}

/** A volume that is, or may be, mounted for a pod. */
export interface MountFacts {
  readonly podUid: string;
  readonly directory: string;
  /** The volume's unique name; undefined if its record on disk is unreadable. */
  readonly uniqueName: string | undefined;
}

/** A volume that is, or may be, staged on the node. */
export interface DeviceFacts {
  readonly uniqueName: string;
}

interface Identity {
  /** Identifies the operation across retries. */
  readonly id: string;
  /** Operations with the same lock do not overlap. */
  readonly lock: string;
}

export type VolumeOperation<V, M, D> = Identity &
  (
    | { readonly type: 'resolve' | 'mount'; readonly volume: V }
    | { readonly type: 'unmount'; readonly mount: M }
    | { readonly type: 'unstage'; readonly device: D }
  );

/**
 * Every operation that is outstanding, in order of priority. A mount is undone only for a pod in `released`, whose containers have
 * stopped: after a restart the kubelet finds mounts on disk before it knows their pods.
 */
export function planVolumeOperations<V extends DesiredVolumeFacts, M extends MountFacts, D extends DeviceFacts>(state: {
  readonly desired: readonly V[];
  readonly mounts: readonly M[];
  readonly devices: readonly D[];
  readonly released: { has(podUid: string): boolean };
}): readonly VolumeOperation<V, M, D>[] {
  const { desired, mounts, devices, released } = state;
  const operations: VolumeOperation<V, M, D>[] = [];
  for (const mount of mounts)
    if (released.has(mount.podUid))
      operations.push({
        type: 'unmount',
        mount,
        id: `unmount ${mount.directory}`,
        lock: mount.uniqueName ?? mount.directory,
      });
  for (const volume of desired) {
    if (volume.next === 'nothing') continue;
    // Resolving and mounting share one id, and therefore one backoff.
    const id = `mount ${volume.podUid}/${volume.name}`;
    operations.push({ type: volume.next, volume, id, lock: volume.next === 'mount' ? (volume.uniqueName ?? id) : id });
  }
  // A mount with an unreadable record could belong to any staged volume, so nothing is unstaged.
  if (mounts.some(({ uniqueName }) => uniqueName === undefined)) return operations;
  const used = new Set([...desired, ...mounts].map(({ uniqueName }) => uniqueName));
  for (const device of devices)
    if (!used.has(device.uniqueName))
      operations.push({ type: 'unstage', device, id: `unstage ${device.uniqueName}`, lock: device.uniqueName });
  return operations;
}
