/** The mount table, and unmounting that never reaches mounts outside the directory it was asked for. */
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { runProgram, runProgramSync } from './run-program.ts';

const MOUNTINFO = '/proc/self/mountinfo';

/** One line of mountinfo, see proc(5). */
export interface MountEntry {
  readonly id: string;
  readonly parentId: string;
  /** MAJOR:MINOR of the file system. */
  readonly device: string;
  /** The directory of the file system that is mounted. */
  readonly root: string;
  readonly path: string;
  readonly type: string;
  /** For a shared mount: mounts and unmounts below it propagate to the other mounts of this group. */
  readonly peerGroup: string | undefined;
  /** Whether the mount receives mounts and unmounts from another peer group. */
  readonly isSlave: boolean;
}

const decode = (field = ''): string =>
  field.replaceAll(/\\([0-7]{3})/gu, (_, octal: string) => String.fromCharCode(parseInt(octal, 8)));

/** The mounts of this process's namespace; empty on systems other than Linux. */
export function readMounts(): readonly MountEntry[] {
  if (!existsSync(MOUNTINFO)) return [];
  return readFileSync(MOUNTINFO, 'utf8')
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => {
      const [id = '', parentId = '', device = '', root, path, , ...rest] = line.split(' ');
      const separator = rest.indexOf('-');
      const peerGroup = rest.slice(0, separator).find((field) => field.startsWith('shared:'));
      return {
        id,
        parentId,
        device,
        root: decode(root),
        path: decode(path),
        type: rest[separator + 1] ?? '',
        peerGroup,
        isSlave: rest.slice(0, separator).some((field) => field.startsWith('master:')),
      };
    });
}

/**
 * The mounts at and below `path`, innermost and topmost first. A symbolic link at `path` is not followed, and `path` itself is not
 * accessed: it may be a dead network or FUSE mount.
 */
export function mountsAt(path: string): readonly MountEntry[] {
  const parent = dirname(resolve(path));
  return existsSync(parent) ? mountsWithin(join(realpathSync(parent), basename(resolve(path))), path) : [];
}

/** `real` is `path` with symbolic links resolved, as in mountinfo. The returned mount points start with `path`. */
function mountsWithin(real: string, path: string): readonly MountEntry[] {
  return readMounts()
    .filter((mount) => mount.path === real || mount.path.startsWith(`${real}/`))
    .map((mount) => Object.assign(mount, { path: `${path}${mount.path.slice(real.length)}` }))
    .toReversed()
    .toSorted((a, b) => b.path.length - a.path.length);
}

function entriesBelow(directory: string): readonly MountEntry[] {
  if (!existsSync(directory)) return [];
  return mountsWithin(realpathSync(directory), directory).filter(({ path }) => path !== directory);
}

/** The mount points below a directory, innermost first. */
export function mountsBelow(directory: string): readonly string[] {
  return entriesBelow(directory).map(({ path }) => path);
}

/** Whether something is mounted at `path`, bind mounts within one file system included. */
export function isMountPoint(path: string): boolean {
  return mountsAt(path).some((mount) => mount.path === path);
}

/**
 * The commands that unmount the paths from `list`. A bind mount of a shared host directory receives the host's later mounts, and
 * unmounting such a copy would unmount the original too. So a mount with children is made private first.
 */
function* unmountCommands(list: () => readonly MountEntry[]): Generator<readonly [string, ...string[]]> {
  const sharedParents = (mounts: readonly MountEntry[]): readonly MountEntry[] =>
    mounts.filter(({ id, peerGroup }) => peerGroup !== undefined && mounts.some(({ parentId }) => parentId === id));
  for (const { path } of sharedParents(list())) yield ['mount', '--no-canonicalize', '--make-rprivate', path];
  const mounts = list();
  // A mount hidden under another mount cannot be made private. That matters only if it has a peer outside the tree.
  const ids = new Set(mounts.map(({ id }) => id));
  const covered = sharedParents(mounts).find(({ peerGroup }) =>
    readMounts().some((other) => other.peerGroup === peerGroup && !ids.has(other.id)),
  );
  if (covered !== undefined)
    throw new Error(`cannot unmount ${covered.path}: the mount on top of it would also be unmounted at its source`);
  const unmounted = new Set<string>();
  for (const { path } of mounts) {
    // In a shared directory that is bound onto itself, such as /run/netns, each mount is listed twice, and both go at once.
    if (unmounted.has(path) && !list().some((each) => each.path === path)) continue;
    unmounted.add(path);
    // Without -c, umount(8) accesses the mounted file system, which may be dead.
    yield ['umount', '-c', path];
  }
}

/** Unmounts everything at and below `path`. The mounted files stay. @throws Error for the first mount that is busy */
export async function unmountTree(path: string): Promise<void> {
  for (const [program, ...args] of unmountCommands(() => mountsAt(path))) await runProgram(program, args);
}

/** Like `unmountTree`, but synchronous, and a mount at `directory` itself stays. */
export function unmountBelow(directory: string): void {
  for (const [program, ...args] of unmountCommands(() => entriesBelow(directory))) runProgramSync(program, args);
}
