/**
 * The symbolic links inside volumes with which the process runtime emulates nested mounts. The outer volume may be shared and hold
 * user data, so a link exists only while a container needs it, and replaces nothing but an empty directory.
 */
import { lstat, mkdir, readdir, readlink, rmdir, symlink, unlink } from 'node:fs/promises';
import { basename, dirname, relative } from 'node:path';
import { inodeOf } from './files.ts';
import { resolveWithin } from './sub-path.ts';

/** The prefix of link targets inside volumes. It does not change the path, and distinguishes these links from the user's. */
const MARK = '/./.';
/** A volume may hold the kubelet's links without the marker. This matches their targets. */
const UNMARKED_TARGET = /^\/.*\/(?:pods\/[\da-f-]{32,36}\/(?:volumes|containers)|local-volumes)\//u;

export interface NestedLink {
  /** The host path of the innermost enclosing mount. */
  readonly volume: string;
  /** The link's host path. */
  readonly path: string;
  readonly target: string;
}

/** The paths and inodes of other containers' links. Inodes are needed, since pods reach the same volume by different paths. */
export type LinksInUse = readonly string[];

/** @throws Error if something else is at the link's path */
export async function linkInVolume({ volume, path, target }: NestedLink, inUse: LinksInUse): Promise<void> {
  await resolveWithin(volume, relative(volume, dirname(path)));
  await mkdir(dirname(path), { recursive: true });
  const found = await lstat(path).catch(() => undefined);
  if (found?.isSymbolicLink() === true) {
    const link = await readLink(path);
    if (link.target === target) return;
    if (await isInUse(path, inUse))
      throw new Error('another container has a different volume at this path of the outer volume');
    if (!link.isOwn) throw new Error(`the outer volume has a symbolic link named ${basename(path)}`);
    await unlink(path);
  } else if (found?.isDirectory() === true && (await readdir(path)).length === 0) await rmdir(path);
  else if (found !== undefined)
    throw new Error('the outer volume has files there, which the process runtime cannot hide');
  await symlink(`${MARK}${target}`, path);
}

/** Removes a link, unless it is in use or was replaced. */
export async function unlinkInVolume(
  { path, target }: Omit<NestedLink, 'volume'>,
  { inUse, leavesDirectory }: { readonly inUse: LinksInUse; readonly leavesDirectory: boolean },
): Promise<void> {
  const link = await readLink(path).catch(() => undefined);
  if (link?.isOwn !== true || link.target !== target || (await isInUse(path, inUse))) return;
  await unlink(path);
  if (leavesDirectory) await mkdir(path);
}

async function readLink(path: string): Promise<{ readonly target: string; readonly isOwn: boolean }> {
  const target = await readlink(path);
  if (target.startsWith(`${MARK}/`)) return { target: target.slice(MARK.length), isOwn: true };
  return { target, isOwn: UNMARKED_TARGET.test(target) };
}

const isInUse = async (path: string, inUse: LinksInUse): Promise<boolean> =>
  inUse.includes(path) || inUse.includes(await inodeOf(path));
