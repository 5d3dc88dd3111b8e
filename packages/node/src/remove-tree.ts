/** The only recursive delete: it never enters a mount and never follows a symbolic link. */
import { randomUUID } from 'node:crypto';
import { chmod, lstat, readdir, rename, rmdir, unlink } from 'node:fs/promises';
import { mountsAt } from './mounts.ts';

/** Files unlinked at a time: enough to keep the thread pool busy, few enough to leave room for other I/O. */
const UNLINK_BATCH = 16;
/** A directory with a longer path is moved to the top of the tree first, so that no path exceeds PATH_MAX (1024 on macOS). */
const PATH_BYTES_MAX = 700;

const ignoreMissing = (error: unknown): undefined => {
  if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
  throw error;
};

/**
 * Deletes a file or a directory tree, read-only directories included, without blocking the event loop. A missing path is no error.
 * Callers pass only paths that naru created, and first unmount what naru mounted there (`unmountTree`).
 * @throws Error, before deleting anything, if something is mounted at or below `path`
 */
export async function removeTree(path: string): Promise<void> {
  const [mount] = mountsAt(path);
  if (mount !== undefined) throw new Error(`cannot delete ${path}: ${mount.path} is still mounted`);
  const stat = await lstat(path).catch(ignoreMissing);
  if (stat === undefined) return;
  const top = Buffer.from(path);
  await (stat.isDirectory() ? removeDirectory(top, top) : unlink(top).catch(ignoreMissing));
}

/** Paths are bytes, since file names need not be UTF-8. */
async function removeDirectory(found: Buffer, top: Buffer): Promise<void> {
  const stat = await lstat(found).catch(ignoreMissing);
  if (stat === undefined) return;
  // Fails for another user's directory, whose mode may allow the deletion anyway.
  if ((stat.mode & 0o700) !== 0o700) await chmod(found, stat.mode | 0o700).catch(() => undefined);
  const isDeep = found !== top && found.length > PATH_BYTES_MAX;
  const directory = isDeep ? Buffer.concat([top, Buffer.from(`/${randomUUID()}`)]) : found;
  if (isDeep) await rename(found, directory);
  const entries = (await readdir(directory, { encoding: 'buffer', withFileTypes: true }).catch(ignoreMissing)) ?? [];
  const pathOf = (name: Buffer): Buffer => Buffer.concat([directory, Buffer.from('/'), name]);
  const files = entries.filter((entry) => !entry.isDirectory());
  for (let i = 0; i < files.length; i += UNLINK_BATCH)
    await Promise.all(
      files.slice(i, i + UNLINK_BATCH).map(async ({ name }) => await unlink(pathOf(name)).catch(ignoreMissing)),
    );
  for (const entry of entries) if (entry.isDirectory()) await removeDirectory(pathOf(entry.name), top);
  await rmdir(directory).catch(ignoreMissing);
}

/**
 * For a shell that outlives Node: deletes `$1`, a temporary path with a random name, unless a mount has that name in it. The second
 * attempt covers a writer that was being killed during the first.
 */
export const REMOVE_TEMPORARY_SCRIPT =
  'grep -qsF -- "${1##*/}" /proc/self/mountinfo || rm -rf -- "$1" || { sleep 1; rm -rf -- "$1"; }';
