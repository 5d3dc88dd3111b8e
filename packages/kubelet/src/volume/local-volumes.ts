import { chmodSync, mkdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { LOCAL_PROVISIONER, volumeAnnotations, type PersistentVolume } from '@naru/api';
import { removeTree } from '@naru/node';

/** The directory, in the kubelet's root directory, that holds the provisioned volumes. */
export const LOCAL_VOLUMES_DIRECTORY = 'local-volumes';

/** The directories of dynamically provisioned volumes. They outlive pods and the kubelet, until they are deleted by name. */
export class LocalVolumes {
  readonly #dir: string;

  constructor(dir: string) {
    this.#dir = dir;
  }

  /** Creates an empty volume, unless it exists. Returns its path. */
  create(name: string): string {
    const path = join(this.#dir, name);
    mkdirSync(path, { recursive: true });
    // Containers may run as any user.
    chmodSync(path, 0o777);
    return path;
  }

  /**
   * The path of a `local` volume on this node, which need not exist. For a provisioned volume, the immutable `spec.local.path` is
   * stale if the kubelet's root directory was moved or copied, so the path is resolved in the current root directory. Other
   * volumes use `spec.local.path` as it is.
   */
  pathOf({ metadata, spec }: PersistentVolume): string {
    const path = spec?.local?.path ?? '';
    const isProvisioned =
      metadata.annotations?.[volumeAnnotations.provisionedBy] === LOCAL_PROVISIONER &&
      basename(dirname(path)) === LOCAL_VOLUMES_DIRECTORY;
    return isProvisioned ? join(this.#dir, basename(path)) : path;
  }

  /** Deletes a volume with all its data. Idempotent. @throws Error, deleting nothing, if something is mounted in it */
  async delete(name: string): Promise<void> {
    await removeTree(join(this.#dir, name));
  }
}
