import { createHash } from 'node:crypto';

/** The name of the VolumeAttachment of a CSI volume to a node, which its attacher, its kubelet and its controller all know. */
export function attachmentNameOf(
  volume: { readonly driver: string; readonly volumeHandle: string },
  node: string,
): string {
  return `csi-${createHash('sha256').update(`${volume.volumeHandle}${volume.driver}${node}`).digest('hex')}`;
}

/** What a Node's status calls a CSI volume (volumesAttached, volumesInUse). */
export const uniqueVolumeNameOf = (volume: { readonly driver: string; readonly volumeHandle: string }): string =>
  `kubernetes.io/csi/${volume.driver}^${volume.volumeHandle}`;
