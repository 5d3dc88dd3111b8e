/** The steps of `applyFsGroup`. Paths below the root are Latin-1 strings of their bytes, since file names need not be UTF-8. */
import type { Stats } from 'node:fs';
import { chmod, lchown, lstat, readdir, realpath } from 'node:fs/promises';
import { messageOf } from '@naru/component/message-of';
import { groupModes } from '../group-modes.ts';
import { ignoreMissing } from './files.ts';

/** A directory also becomes searchable and setgid, so that new files inherit its group. */
const DIRECTORY_MODE = 0o2110;

export interface StepResult {
  /** The entries that remain to be visited. */
  readonly found: readonly string[];
  /** An error message for each file that could not be read or changed. */
  readonly failures: readonly string[];
}

const wantedMode = (stat: Stats): number =>
  (stat.mode & 0o7777) | groupModes.readWrite | (stat.isDirectory() ? DIRECTORY_MODE : 0);

const isOwned = (stat: Stats, gid: number): boolean =>
  stat.gid === gid && (stat.isSymbolicLink() || (stat.mode & 0o7777) === wantedMode(stat));

/** A symbolic link is not followed: its target may be outside the volume. */
async function changeOwnership(path: Buffer, stat: Stats, gid: number): Promise<void> {
  if (isOwned(stat, gid)) return;
  await lchown(path, -1, gid);
  if (!stat.isSymbolicLink()) await chmod(path, wantedMode(stat));
}

async function step(
  paths: readonly string[],
  visit: (path: Buffer, found: string[]) => Promise<void>,
): Promise<StepResult> {
  const found: string[] = [];
  const failures: string[] = [];
  for (const path of paths)
    await visit(Buffer.from(path, 'latin1'), found)
      .catch(ignoreMissing)
      .catch((error: unknown) => failures.push(messageOf(error)));
  return { found, failures };
}

/** A volume's real path, and whether it has the group and its mode. */
export async function inspectRoot(volume: string, gid: number): Promise<{ root: string; isOwned: boolean }> {
  const root = await realpath(volume);
  return { root, isOwned: isOwned(await lstat(root), gid) };
}

/** Finds the names in a directory. */
export async function listDirectory(directory: string): Promise<StepResult> {
  return await step([directory], async (path, found) => {
    for (const name of await readdir(path, 'latin1')) found.push(name);
  });
}

/** Changes the files among `paths`, and finds the directories. */
export async function changeGroup(paths: readonly string[], gid: number): Promise<StepResult> {
  return await step(paths, async (path, found) => {
    const stat = await lstat(path);
    if (stat.isDirectory()) found.push(path.toString('latin1'));
    else await changeOwnership(path, stat, gid);
  });
}

export async function changeDirectoryGroup(directory: string, gid: number): Promise<StepResult> {
  return await step([directory], async (path) => await changeOwnership(path, await lstat(path), gid));
}
