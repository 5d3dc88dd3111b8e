import { closeSync, constants, mkdirSync, openSync, statSync, type Stats } from 'node:fs';
import { dirname } from 'node:path';
import { getSystemErrorMessage } from 'node:util';
import type { Volume } from '@naru/api';
import type { NodePaths } from './node-paths.ts';

interface HostPathType {
  /** The type's name in upstream's error message. */
  readonly description: string;
  readonly matches: (stat: Stats) => boolean;
  readonly create?: (path: string) => void;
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

/**
 * Checks a hostPath volume against its `type`, creating the path for the `OrCreate` types.
 * @returns the path on the host
 * @throws Error with upstream's message
 */
export function setUpHostPath(source: NonNullable<Volume['hostPath']>, nodePaths?: Pick<NodePaths, 'locate'>): string {
  const { type = '' } = source;
  const path = nodePaths?.locate(source.path) ?? source.path;
  const wanted = types[type];
  if (wanted === undefined) return path;
  if (statOf(path) === undefined) wanted.create?.(path);
  const stat = statOf(path);
  if (stat === undefined || !wanted.matches(stat))
    throw new Error(`hostPath type check failed: ${source.path} is not a ${wanted.description}`);
  return path;
}

function statOf(path: string): Stats | undefined {
  try {
    return statSync(path);
  } catch {
    return undefined;
  }
}

function createDirectory(path: string): void {
  const stat = statOf(path);
  if (stat?.isDirectory() === true) return;
  if (stat !== undefined) throw new Error(`mkdir ${path}: not a directory`);
  createDirectory(dirname(path));
  withSystemError(`mkdir ${path}`, () => mkdirSync(path, { recursive: true, mode: 0o755 }));
}

/** The parent directory is not created, as upstream. */
function createFile(path: string): void {
  withSystemError(`open ${path}`, () => closeSync(openSync(path, constants.O_CREAT, 0o644)));
}

function withSystemError(operation: string, call: () => unknown): void {
  try {
    call();
  } catch (error) {
    const { errno } = error as NodeJS.ErrnoException;
    if (errno === undefined) throw error;
    throw new Error(`${operation}: ${getSystemErrorMessage(errno)}`, { cause: error });
  }
}
