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
   * Where a volume with `spec.local` is on this node; the path need not exist. `spec.local.path` is immutable, so for a provisioned
   * volume it names the kubelet's root directory at the time of provisioning, which may since have been moved or copied. Such a volume
   * is looked up in the present root directory only. Any other volume is at the path its author gave.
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
