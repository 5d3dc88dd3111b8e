/** How state files are written: to `NAME.PID.tmp`, which is synced and renamed, and then the directory is synced. */
import { closeSync, fsyncSync, mkdirSync, openSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { mkdir, open, rename, rm, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';

interface WriteOptions {
  /** Of the file, before the umask. Default 0o666. */
  readonly mode?: number;
  /** Whether missing directories are created, for this user only. Default true. */
  readonly createDirectory?: boolean;
}

const DIRECTORY = { recursive: true, mode: 0o700 } as const;

const temporaryOf = (path: string): string => `${path}.${process.pid}.tmp`;

/** Replaces a file atomically; the new content survives a power loss. A failed write leaves the old content. */
export async function writeDurably(path: string, text: string, options: WriteOptions = {}): Promise<void> {
  const { mode = 0o666, createDirectory = true } = options;
  if (createDirectory) await mkdir(dirname(path), DIRECTORY);
  const temporary = temporaryOf(path);
  try {
    await writeFile(temporary, text, { mode, flush: true });
    await rename(temporary, path);
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  }
  await syncDirectory(dirname(path));
}

/** Makes the entries of a directory, such as a renamed link, survive a power loss. */
export async function syncDirectory(path: string): Promise<void> {
  await using directory = await open(path);
  await directory.sync();
}

/**
 * `writeDurably` for synchronous callers. It blocks on two fsyncs, so a file that is written often, and that the reader can do without
 * after a power loss, passes `fsync: false`: it is then atomic only against a crash of the process.
 */
export function writeDurablySync(
  path: string,
  text: string,
  options: WriteOptions & { readonly fsync?: boolean } = {},
): void {
  const { mode = 0o666, createDirectory = true, fsync = true } = options;
  if (createDirectory) mkdirSync(dirname(path), DIRECTORY);
  const temporary = temporaryOf(path);
  try {
    writeFileSync(temporary, text, { mode, flush: fsync });
    renameSync(temporary, path);
  } catch (error) {
    rmSync(temporary, { force: true });
    throw error;
  }
  if (!fsync) return;
  const directory = openSync(dirname(path), 'r');
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}
