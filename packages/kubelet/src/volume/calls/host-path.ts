import type { Stats } from 'node:fs';
import { constants, mkdir, open, stat as readStat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { getSystemErrorMessage } from 'node:util';

interface HostPathType {
  /** The type's name in upstream's error message. */
  readonly description: string;
  readonly matches: (stat: Stats) => boolean;
  readonly create?: (path: string) => Promise<void>;
}

const directory: HostPathType = { description: 'directory', matches: (stat) => stat.isDirectory() };
const file: HostPathType = { description: 'file', matches: (stat) => stat.isFile() };
const types: Readonly<Record<string, HostPathType>> = {
  Directory: directory,
  DirectoryOrCreate: { ...directory, create: createDirectory },
  File: file,
  FileOrCreate: { ...file, create: createFile },
  Socket: { description: 'socket file', matches: (stat) => stat.isSocket() },
  CharDevice: { description: 'character device', matches: (stat) => stat.isCharacterDevice() },
  BlockDevice: { description: 'block device', matches: (stat) => stat.isBlockDevice() },
};

/** Creates a missing path for the `OrCreate` types. Resolves with the type's description if the path is not of that type. */
export async function checkHostPath(path: string, type: string): Promise<string | undefined> {
  const wanted = types[type];
  if (wanted === undefined) return undefined;
  if ((await statOf(path)) === undefined) await wanted.create?.(path);
  const stat = await statOf(path);
  return stat !== undefined && wanted.matches(stat) ? undefined : wanted.description;
}

const statOf = async (path: string): Promise<Stats | undefined> => await readStat(path).catch(() => undefined);

async function createDirectory(path: string): Promise<void> {
  const stat = await statOf(path);
  if (stat?.isDirectory() === true) return;
  if (stat !== undefined) throw new Error(`mkdir ${path}: not a directory`);
  await createDirectory(dirname(path));
  await withSystemError(`mkdir ${path}`, mkdir(path, { recursive: true, mode: 0o755 }));
}

/** The parent directory is not created, as upstream. */
async function createFile(path: string): Promise<void> {
  await (await withSystemError(`open ${path}`, open(path, constants.O_CREAT, 0o644))).close();
}

async function withSystemError<T>(operation: string, call: Promise<T>): Promise<T> {
  try {
    return await call;
  } catch (error) {
    const { errno } = error as NodeJS.ErrnoException;
    if (errno === undefined) throw error;
    throw new Error(`${operation}: ${getSystemErrorMessage(errno)}`, { cause: error });
  }
}
