/**
 * Emulates a container's mounts with symlinks below its root. The link for a nested mount has to be inside the outer volume,
 * which may be shared and hold user data. Such a link exists only while a container needs it, and replaces nothing but an empty
 * directory.
 */
import {
  lstatSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  rmdirSync,
  statSync,
  symlinkSync,
  unlinkSync,
  type Stats,
} from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { messageOf } from '@naru/component';
import { RuntimeError } from '../../errors.ts';
import { resolveWithin } from '../../volume/sub-path.ts';
import type { Mount } from '../../runtime-service.ts';

/** The prefix of link targets inside volumes. It does not change the path, and distinguishes these links from the user's. */
const MARK = '/./.';
/** Matches the targets of links from earlier releases, which had no marker and were never removed. */
const UNMARKED_TARGET = /^\/.*\/(?:pods\/[\da-f-]{32,36}\/(?:volumes|containers)|local-volumes)\//u;

interface Link {
  readonly containerPath: string;
  readonly target: string;
  /** For a nested mount: the host path of the innermost enclosing mount, and the path relative to it. */
  readonly within?: { readonly volume: string; readonly path: string };
}

/** The mounts of all other containers that are created or running. */
type Others = readonly (readonly Mount[])[];

/** Creates the links for a container's mounts. @throws RuntimeError if a mount point inside a volume is already in use */
export function linkMounts(root: string, mounts: readonly Mount[], others: Others): void {
  mkdirSync(root, { recursive: true, mode: 0o755 });
  for (const { containerPath, target, within } of linksOf(mounts)) {
    try {
      if (containerPath === '/') throw new Error('the process runtime does not support a mount at the root directory');
      if (within !== undefined) resolveWithin(within.volume, dirname(within.path));
      const path = within === undefined ? join(root, containerPath) : join(within.volume, within.path);
      mkdirSync(dirname(path), { recursive: true });
      if (within === undefined) symlinkSync(target, path);
      else linkInVolume(path, target, others);
    } catch (error) {
      const message = `cannot mount at ${containerPath}: ${messageOf(error)}`;
      throw new RuntimeError('invalid-argument', message, { cause: error });
    }
  }
}

/** Removes an exited container's links from volumes. A link to a directory becomes an empty mount point, as with CRI runtimes. */
export function unlinkMounts(mounts: readonly Mount[], others: Others): void {
  for (const { path, target } of nestedLinksOf(mounts).toReversed()) {
    if (lstatOf(path)?.isSymbolicLink() !== true || !isOwnLink(path) || targetOf(path) !== target) continue;
    if (isInUse(path, others)) continue;
    unlinkSync(path);
    if (statSync(target, { throwIfNoEntry: false })?.isDirectory() === true) mkdirSync(path);
  }
}

/**
 * After the root directory was moved or copied, removes a container's links from the volumes in the new root, since they point
 * into the old one. Links in other volumes are kept, because the original may still use them.
 */
export function unlinkRelocated(
  mounts: readonly Mount[],
  { from, to }: { readonly from: string; readonly to: string },
): void {
  for (const { path, target } of nestedLinksOf(mounts)) {
    if (!path.startsWith(`${from}/`)) continue;
    const own = join(to, relative(from, path));
    if (lstatOf(own)?.isSymbolicLink() !== true || !isOwnLink(own) || targetOf(own) !== target) continue;
    if (realpathSync(dirname(own)).startsWith(`${realpathSync(to)}/`)) unlinkSync(own);
  }
}

/** The links for a list of mounts, outer mounts first. If two mounts have the same path, the later one wins. */
function linksOf(mounts: readonly Mount[]): readonly Link[] {
  const targets = new Map(mounts.map(({ containerPath, hostPath }) => [resolve('/', containerPath), hostPath]));
  const sorted = [...targets].toSorted(([a], [b]) => a.length - b.length);
  return sorted.map(([containerPath, target]) => {
    const outer = sorted.findLast(([path]) => containerPath.startsWith(`${path}/`));
    if (outer === undefined) return { containerPath, target };
    return { containerPath, target, within: { volume: outer[1], path: relative(outer[0], containerPath) } };
  });
}

function nestedLinksOf(mounts: readonly Mount[]): readonly { readonly path: string; readonly target: string }[] {
  return linksOf(mounts).flatMap(({ target, within }) =>
    within === undefined ? [] : [{ path: join(within.volume, within.path), target }],
  );
}

function linkInVolume(path: string, target: string, others: Others): void {
  const found = lstatOf(path);
  if (found?.isSymbolicLink() === true) {
    if (targetOf(path) === target) return;
    if (isInUse(path, others))
      throw new Error('another container has a different volume at this path of the outer volume');
    if (!isOwnLink(path)) throw new Error(`the outer volume has a symbolic link named ${basename(path)}`);
    unlinkSync(path);
  } else if (found?.isDirectory() === true && readdirSync(path).length === 0) rmdirSync(path);
  else if (found !== undefined)
    throw new Error('the outer volume has files there, which the process runtime cannot hide');
  symlinkSync(`${MARK}${target}`, path);
}

function targetOf(link: string): string {
  const target = readlinkSync(link);
  return target.startsWith(`${MARK}/`) ? target.slice(MARK.length) : target;
}

function isOwnLink(link: string): boolean {
  const target = readlinkSync(link);
  return target.startsWith(`${MARK}/`) || UNMARKED_TARGET.test(target);
}

/** Whether another container uses the link. Compares inodes, since pods reach the same volume by different paths. */
function isInUse(link: string, others: Others): boolean {
  const { dev, ino } = lstatSync(link);
  return others
    .flatMap((mounts) => nestedLinksOf(mounts))
    .map(({ path }) => lstatOf(path))
    .some((stat) => stat?.dev === dev && stat.ino === ino);
}

function lstatOf(path: string): Stats | undefined {
  try {
    return lstatSync(path);
  } catch {
    return undefined;
  }
}
