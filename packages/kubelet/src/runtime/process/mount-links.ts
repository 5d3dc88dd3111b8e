/**
 * A container's mounts as symbolic links below its root. The link of a mount inside another one has to be in the outer volume, which
 * may be a user's and be shared. It is there only while a container needs it, and replaces nothing but an empty directory.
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
import { messageOf, RuntimeError } from '../../errors.ts';
import { resolveWithin } from '../../volume/sub-path.ts';
import type { Mount } from '../../runtime-service.ts';

/** Begins the target of a link in a volume. It changes nothing about the path, and tells these links from the user's. */
const MARK = '/./.';
/** Earlier releases did not mark their links, and left them behind. */
const UNMARKED_TARGET = /^\/.*\/(?:pods\/[\da-f-]{32,36}\/(?:volumes|containers)|local-volumes)\//u;

interface Link {
  readonly containerPath: string;
  readonly target: string;
  /** The host path of the innermost mount around it, and its path in there. */
  readonly within?: { readonly volume: string; readonly path: string };
}

/** The mounts of each other container that runs, or is about to. */
type Others = readonly (readonly Mount[])[];

/** @throws RuntimeError if a mount point inside a volume is taken */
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

/** Removes an ended container's links from volumes. A directory's leaves an empty mount point, as container runtimes do. */
export function unlinkMounts(mounts: readonly Mount[], others: Others): void {
  for (const { path, target } of nestedLinksOf(mounts).toReversed()) {
    if (lstatOf(path)?.isSymbolicLink() !== true || !isOwnLink(path) || targetOf(path) !== target) continue;
    if (isInUse(path, others)) continue;
    unlinkSync(path);
    if (statSync(target, { throwIfNoEntry: false })?.isDirectory() === true) mkdirSync(path);
  }
}

/**
 * For a container of a root directory that was moved or copied: removes its links from the volumes in the present one, since they lead
 * to the former one. Links in other volumes may be in use by the original.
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

/** Outer mounts first. Of two mounts at one path the later one counts. */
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

/** Compares inodes, since pods reach one volume by different paths. */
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
