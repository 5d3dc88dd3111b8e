import { createHash } from 'node:crypto';

/** The VolumeAttachment name for a CSI volume and a node. The attach/detach controller and the kubelet must agree on it. */
export function attachmentNameOf(
  volume: { readonly driver: string; readonly volumeHandle: string },
  node: string,
): string {
  return `csi-${createHash('sha256').update(`${volume.volumeHandle}${volume.driver}${node}`).digest('hex')}`;
}

/** The name of a CSI volume in a Node's `status.volumesAttached` and `status.volumesInUse`. */
export const uniqueVolumeNameOf = (volume: { readonly driver: string; readonly volumeHandle: string }): string =>
  `kubernetes.io/csi/${volume.driver}^${volume.volumeHandle}`;
