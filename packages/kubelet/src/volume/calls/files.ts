/** Calls on a single file. */
import { access, chmod, constants, lstat, mkdir, realpath, stat } from 'node:fs/promises';
import { readFileSystem, type FileSystemUsage } from '../file-system-usage.ts';

export interface FileFacts {
  readonly realPath: string;
  readonly isDirectory: boolean;
  readonly isBlockDevice: boolean;
  readonly gid: number;
}

export function ignoreMissing(error: unknown): undefined {
  const { code } = error as NodeJS.ErrnoException;
  if (code === 'ENOENT' || code === 'ENOTDIR') return undefined;
  throw error;
}

/** Undefined if the file does not exist. */
export async function inspectFile(path: string): Promise<FileFacts | undefined> {
  const found = await stat(path).catch(ignoreMissing);
  if (found === undefined) return undefined;
  const realPath = await realpath(path);
  return { realPath, isDirectory: found.isDirectory(), isBlockDevice: found.isBlockDevice(), gid: found.gid };
}

/** The device and inode number of a file or symbolic link. */
export async function inodeOf(path: string): Promise<string> {
  const { dev, ino } = await lstat(path, { bigint: true });
  return `${dev}:${ino}`;
}

export async function checkExecutable(path: string): Promise<'executable' | 'denied' | 'missing'> {
  const found = await stat(path).catch(() => undefined);
  if (found === undefined) return 'missing';
  if (!found.isFile()) return 'denied';
  return await access(path, constants.X_OK).then(
    () => 'executable',
    () => 'denied',
  );
}

export async function findExecutable(paths: readonly string[]): Promise<string | undefined> {
  for (const path of paths) if ((await checkExecutable(path)) === 'executable') return path;
  return undefined;
}

export async function makeDirectory(path: string): Promise<void> {
  await mkdir(path, { recursive: true });
}

/** Containers may run as any user, so all may write to it. */
export async function createVolume(path: string): Promise<void> {
  await makeDirectory(path);
  await chmod(path, 0o777);
}

/** Undefined for a block volume. */
export async function measureVolume(path: string): Promise<FileSystemUsage | undefined> {
  return (await stat(path)).isDirectory() ? await readFileSystem(path) : undefined;
}
