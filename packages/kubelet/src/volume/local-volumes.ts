import { existsSync, mkdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { LOCAL_PROVISIONER, localVolumeDirectories, volumeAnnotations, type PersistentVolume } from '@naru/api';
import type { VolumeAccess } from './access/volume-access.ts';

interface LocalVolumesOptions {
  readonly rootDir: string;
  /** `--local-volume-dir`. */
  readonly localVolumeDir?: string | undefined;
  readonly access: VolumeAccess;
}

/**
 * The directories of dynamically provisioned volumes. They outlive pods and the kubelet, until they are deleted by name. With a second
 * disk, a volume is there unless the root directory has it, so users can move older volumes over.
 */
export class LocalVolumes {
  readonly #own: string;
  readonly #onDisk: string | undefined;
  readonly #access: VolumeAccess;

  constructor({ rootDir, localVolumeDir, access }: LocalVolumesOptions) {
    this.#own = join(rootDir, localVolumeDirectories.inRootDir);
    this.#onDisk = localVolumeDir && join(localVolumeDir, localVolumeDirectories.onDisk);
    this.#access = access;
  }

  /** Creates an empty volume, unless it exists. Returns its path. */
  async create(name: string): Promise<string> {
    const path = await this.reach(name);
    await this.#access.call({ volume: path }, 'createVolume', path);
    return path;
  }

  /**
   * The path of a `local` volume on this node, which need not exist. For a provisioned volume, the immutable `spec.local.path` is
   * stale if its directory was moved or copied, so the path is resolved in the current directories. Other volumes use
   * `spec.local.path` as it is.
   */
  pathOf({ metadata, spec }: PersistentVolume): string {
    const path = spec?.local?.path ?? '';
    const isProvisioned =
      metadata.annotations?.[volumeAnnotations.provisionedBy] === LOCAL_PROVISIONER &&
      Object.values<string>(localVolumeDirectories).includes(basename(dirname(path)));
    return isProvisioned ? this.#locate(basename(path)) : path;
  }

  /** Deletes a volume with all its data. Idempotent. @throws Error, deleting nothing, if something is mounted in it */
  async delete(name: string): Promise<void> {
    const path = await this.reach(name);
    await this.#access.call({ volume: path }, 'removeTree', path);
  }

  #locate(name: string): string {
    const own = join(this.#own, name);
    return this.#onDisk === undefined || existsSync(own) ? own : join(this.#onDisk, name);
  }

  /**
   * Locates a volume, and ensures that its parent exists. The parent on a second disk is never created here: while that disk is not
   * mounted, new volumes would land under its mount point, and deleted ones would keep their data.
   */
  async reach(name: string): Promise<string> {
    const path = this.#locate(name);
    const parent = dirname(path);
    if (parent === this.#own) mkdirSync(parent, { recursive: true });
    else if ((await this.#access.call({ volume: parent }, 'inspectFile', parent)) === undefined)
      throw new Error(`${parent} does not exist; mount its disk, or create the directory`);
    return path;
  }
}
