/** Atomic, durable file replacement: write `NAME.PID.tmp`, fsync it, rename it, then fsync the directory. */
import { closeSync, fsyncSync, mkdirSync, openSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { mkdir, open, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';

interface WriteOptions {
  /** The file mode, before the umask. Default 0o666. */
  readonly mode?: number;
  /** Whether to create missing parent directories, with mode 0o700. Default true. */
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
    // The error of a failed write names no file.
    throw Object.assign(error as Error, { path });
  }
  await syncDirectory(dirname(path));
}

/**
 * Replaces related files of one directory, such as a key and its certificate. All are written before the first is renamed, so a
 * failed write changes none of them, and readers see old and new files side by side only between two renames.
 */
export async function writeAllDurably(
  directory: string,
  files: readonly { readonly name: string; readonly text: string; readonly mode: number }[],
): Promise<void> {
  await mkdir(directory, DIRECTORY);
  const staged = files.map(({ name, ...rest }) => ({ ...rest, path: join(directory, name) }));
  try {
    for (const { path, text, mode } of staged) await writeFile(temporaryOf(path), text, { mode, flush: true });
    for (const { path } of staged) renameSync(temporaryOf(path), path);
  } catch (error) {
    for (const { path } of staged) await rm(temporaryOf(path), { force: true });
    throw error;
  }
  await syncDirectory(directory);
}

/** Fsyncs a directory, so that changes to its entries, such as a rename, survive a power loss. */
export async function syncDirectory(path: string): Promise<void> {
  // Windows refuses to fsync a directory.
  if (process.platform === 'win32') return;
  await using directory = await open(path);
  await directory.sync();
}

/**
 * The synchronous form of `writeDurably`. It blocks on two fsyncs. Pass `fsync: false` for a frequently written file that may be
 * lost in a power failure; the write is then atomic only against a process crash.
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
