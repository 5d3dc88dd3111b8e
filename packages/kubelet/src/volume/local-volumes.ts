import { existsSync, mkdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import {
  LOCAL_PROVISIONER,
  localVolumeDirectories,
  volumeAnnotations,
  type Disk,
  type LocalVolumeReport,
  type PersistentVolume,
} from '@naru/api';
import { VolumeStuckError } from '../errors.ts';
import { unlessSlow } from './access/call-queues.ts';
import type { VolumeAccess } from './access/volume-access.ts';

interface LocalVolumesOptions {
  readonly rootDir: string;
  /** `--local-volume-dir`. */
  readonly localVolumeDir?: string | undefined;
  readonly access: VolumeAccess;
  /** Measures directories. The result may lack some, or be that of an earlier call. */
  readonly measure?: (dirs: readonly string[]) => Promise<ReadonlyMap<string, { readonly usedBytes: number }>>;
}

/**
 * The directories of dynamically provisioned volumes. They outlive pods and the kubelet, until they are deleted by name. With a second
 * disk, a volume is there unless the root directory has it, so users can move older volumes over.
 */
export class LocalVolumes {
  readonly #own: string;
  readonly #onDisk: string | undefined;
  readonly #access: VolumeAccess;
  readonly #measure: LocalVolumesOptions['measure'];

  constructor({ rootDir, localVolumeDir, access, measure }: LocalVolumesOptions) {
    this.#own = join(rootDir, localVolumeDirectories.inRootDir);
    this.#onDisk = localVolumeDir && join(localVolumeDir, localVolumeDirectories.onDisk);
    this.#access = access;
    this.#measure = measure;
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

  /** The state of the volumes' disks and, on request, the size of each volume. */
  async report({ withSizes }: { readonly withSizes: boolean }): Promise<LocalVolumeReport> {
    const dirs = [...(existsSync(this.#own) ? [this.#own] : []), ...(this.#onDisk ? [this.#onDisk] : [])];
    const disks = await Promise.all(dirs.map(async (dir) => ({ dir, space: await this.#spaceOf(dir) })));
    if (!withSizes) return { disks, sizes: {} };
    const paths: string[] = [];
    for (const { dir } of disks.filter(({ space }) => typeof space === 'object')) {
      const { found } = await this.#access.call({ volume: dir }, 'listDirectory', dir);
      for (const name of found) if (this.#locate(name) === join(dir, name)) paths.push(join(dir, name));
    }
    const used = await this.#measure?.(paths);
    const sizes = paths.map((path) => [basename(path), used?.get(path)?.usedBytes ?? 'measuring'] as const);
    return { disks, sizes: Object.fromEntries(sizes) };
  }

  async #spaceOf(dir: string): Promise<Disk['space']> {
    const space = await unlessSlow<Disk['space']>(async (options) => {
      const found = await this.#access
        .call({ ...options, volume: dir }, 'measureVolume', dir)
        .catch((error: unknown) => (error instanceof VolumeStuckError ? ('unresponsive' as const) : undefined));
      return found ?? 'missing';
    });
    return space ?? 'unresponsive';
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
