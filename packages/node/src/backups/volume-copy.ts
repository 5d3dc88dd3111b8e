/** Copies volume directories to and from a restic repository. */
import { existsSync } from 'node:fs';
import { mkdir, readdir, rename, rmdir, statfs } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { fileSystemSize } from '../file-system-size.ts';
import { removeTree } from '../remove-tree.ts';
import { BULK_TIMEOUT_MS, runProgram } from '../run-program.ts';
import { runRestic, saveSnapshot, type Repository, type SavedSnapshot, type Tools } from './restic.ts';
import { watchChanges } from './volume-changes.ts';

/** How many volumes of one pass are read at a time. */
const PARALLEL_VOLUMES = 4;
const PROGRESS_MS = 1000;

/** One reading of some volumes. */
export interface Pass {
  /** In the order of the volumes. */
  readonly snapshots: readonly SavedSnapshot[];
  readonly hasChanged: boolean;
  readonly durationMs: number;
}

/** Only the last pass must have every file. @throws Error */
export function requireWhole({ snapshots }: Pass): void {
  const unread = snapshots.find((each) => each.unread !== undefined)?.unread;
  if (unread !== undefined) throw new Error(`restic could not read ${unread}`);
}

export interface VolumeCalls {
  copy(request: {
    readonly repository: Repository;
    readonly volumes: readonly { readonly name: string; readonly tags: readonly string[] }[];
    readonly host: string;
    readonly isPaused: boolean;
  }): Promise<Pass>;
  /** Restores a snapshot beside a volume, for `installVolume`. */
  stage(request: {
    readonly repository: Repository;
    readonly volume: string;
    readonly snapshot: Pick<SavedSnapshot, 'id' | 'bytes'>;
  }): Promise<void>;
}

const stagingOf = (path: string): string => join(dirname(path), `.restoring-${basename(path)}`);

async function launch({ launcher = [], path }: Tools, ...words: readonly string[]): Promise<void> {
  const [program = '', ...args] = [...launcher, ...words];
  await runProgram(program, args, { env: { PATH: path }, timeoutMs: BULK_TIMEOUT_MS });
}

async function removeStaging(staging: string, tools: Tools): Promise<void> {
  // The root of the launcher's user namespace is this user.
  if (tools.launcher !== undefined && existsSync(staging)) await launch(tools, 'chown', '-R', '0:0', staging);
  await removeTree(staging);
}

/** Creates the directory in which a volume is restored, as its only entry. */
export async function emptyStaging(path: string, tools: Tools): Promise<string> {
  const staging = stagingOf(path);
  await removeStaging(staging, tools);
  await mkdir(staging, { recursive: true, mode: 0o700 });
  return staging;
}

/** @param locate finds a volume's directory, whose parent exists */
export function volumeCalls(locate: (volume: string) => Promise<string>, tools: Tools): VolumeCalls {
  return {
    async copy({ repository, volumes, host, isPaused }) {
      const found = await Array.fromAsync(volumes, async ({ name, tags }) => ({ path: await locate(name), tags }));
      const paths = found.map(({ path }) => path);
      const missing = paths.find((path) => !existsSync(path));
      if (missing !== undefined) throw new Error(`${missing} is missing`);
      const hasChanged = await watchChanges(paths, { isPaused, marksFiles: !isPaused }, tools);
      const startMs = performance.now();
      const save = async ({ path, tags }: (typeof found)[number]): Promise<SavedSnapshot> =>
        await saveSnapshot(repository, { dir: dirname(path), name: basename(path), host, tags }, tools);
      const snapshots: SavedSnapshot[] = [];
      while (found.length > 0) snapshots.push(...(await Promise.all(found.splice(0, PARALLEL_VOLUMES).map(save))));
      return { snapshots, hasChanged: await hasChanged(), durationMs: performance.now() - startMs };
    },

    async stage({ repository, volume, snapshot: { id, bytes } }) {
      const staging = await emptyStaging(await locate(volume), tools);
      const free = async (): Promise<number> => fileSystemSize(await statfs(dirname(staging))).availableBytes;
      const freeBytes = await free();
      // restic 0.14 reports no progress of a restore.
      const report = (now: number): void =>
        tools.onProgress?.(`about ${Math.min(99, Math.max(0, Math.floor((100 * (freeBytes - now)) / (bytes || 1))))}%`);
      const timer = setInterval(() => void free().then(report, () => undefined), PROGRESS_MS);
      try {
        if (freeBytes < bytes)
          throw new Error(`${dirname(staging)} has ${freeBytes} bytes free, and the volume needs ${bytes}`);
        // Without a lock, a repository that is full or read-only works too.
        await runRestic(repository, ['restore', '--no-lock', `--target=${staging}`, '--', id], tools);
        await launch(tools, 'sync', '--file-system', staging);
      } catch (error) {
        await removeStaging(staging, tools);
        throw error;
      } finally {
        clearInterval(timer);
      }
    },
  };
}

/** Renames a volume's directory, so that naru neither backs it up nor deletes it. @returns the new path, unless there is none */
export async function setVolumeAside(path: string): Promise<string | undefined> {
  if (!existsSync(path)) return undefined;
  let aside = `${path}.before-restore`;
  for (let count = 2; existsSync(aside); count++) aside = `${path}.before-restore-${count}`;
  await rename(path, aside);
  return aside;
}

/** Gives a staged volume its name. @returns the path of the directory that it has replaced, if any */
export async function installVolume(path: string, tools: Tools): Promise<string | undefined> {
  const staging = stagingOf(path);
  // A claim that was created again has a volume of another name than its snapshot.
  const [name, ...others] = await readdir(staging);
  if (name === undefined || others.length > 0) throw new Error(`the snapshot in ${staging} is not that of one volume`);
  const aside = await setVolumeAside(path);
  await launch(tools, 'mv', '--no-target-directory', join(staging, name), path);
  await rmdir(staging);
  await launch(tools, 'sync', dirname(path));
  return aside;
}
