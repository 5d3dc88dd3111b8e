/** The response to `GET /localVolumes`, a naru extension of the kubelet's API. */

export interface DiskSpace {
  readonly usedBytes: number;
  /** Without the space that is reserved for root. */
  readonly availableBytes: number;
  /** 0 if the file system has no fixed number. */
  readonly inodes: number;
  readonly inodesFree: number;
}

export interface Disk {
  readonly dir: string;
  /** Or why it is unknown. */
  readonly space: DiskSpace | 'missing' | 'unresponsive';
}

export interface LocalVolumeReport {
  /** The directories that hold the node's volumes. */
  readonly disks: readonly Disk[];
  /** With `?sizes`, the bytes of each volume at the last finished scan, unless none has reached it yet. */
  readonly sizes: Readonly<Record<string, number | 'measuring'>>;
}
