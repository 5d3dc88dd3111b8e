/**
 * Resolves paths inside a volume safely. Containers can write to the volume, so symlinks must never lead the kubelet outside it.
 */
import {
  chmodSync,
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  realpathSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { isMountPoint, readMounts, removeTree, unmountTree } from '@naru/node';
import { runMount } from './mount-command.ts';

/** open(2)'s O_PATH, which Node.js does not export. It opens a file of any type without reading it. */
const O_PATH = 0o10000000;

const pathOf = (handle: number): string => `/proc/self/fd/${handle}`;

async function mount(...args: readonly string[]): Promise<void> {
  await runMount('--no-canonicalize', ...args);
}

/**
 * Creates a subPath that does not exist, as a directory. Each new directory gets the mode of the volume's root, so a user who can
 * write to the volume can write to it.
 * @throws Error if it would be outside the volume, or a dangling link is in the way
 */
export function createSubPath(volume: string, subPath: string): void {
  try {
    statSync(join(volume, subPath));
  } catch (error) {
    // Any other problem is reported when the subPath is opened.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT')
      closeSync(openWithin(volume, subPath, { createWithMode: statSync(volume).mode & 0o7777 }));
  }
}

/**
 * Bind-mounts a subPath at or below `target`, which only the kubelet controls, so that no container can redirect it before the
 * runtime mounts it. An existing mount of the same file is kept. Resolves with the path for the runtime.
 *
 * If the volume is on a shared mount, later host mounts below the subPath propagate to the bind mount, and unmounting such a copy
 * would unmount the original. The bind mount is therefore made a slave. A Bidirectional mount must stay a peer, so it is nested
 * in a separate mount, through which `unmountTree` can make it private even when a propagated mount covers it.
 * @throws Error if the subPath leads out of the volume
 */
export async function mountSubPath(
  volume: string,
  subPath: string,
  { target, isBidirectional }: { readonly target: string; readonly isBidirectional: boolean },
): Promise<string> {
  const mountPoint = isBidirectional ? join(target, 'mount') : target;
  const handle = openWithin(volume, subPath);
  try {
    if (isMountPoint(mountPoint) && isSameFile(handle, mountPoint)) return mountPoint;
    await unmountTree(target);
    await removeTree(target);
    mkdirSync(dirname(mountPoint), { recursive: true, mode: 0o750 });
    if (isBidirectional) {
      await mount('--bind', '--make-private', target, target);
      await mount('--make-shared', target);
    }
    if (fstatSync(handle).isDirectory()) mkdirSync(mountPoint);
    else writeFileSync(mountPoint, '');
    const propagation = !isBidirectional && isOnSharedMount(handle) ? ['--make-slave'] : [];
    await mount('--bind', ...propagation, `/proc/${process.pid}/fd/${handle}`, mountPoint);
    return mountPoint;
  } finally {
    closeSync(handle);
  }
}

/** Resolves a subPath's host path without mounting it. @throws Error if it is missing or leads out of the volume */
export function locateSubPath(volume: string, subPath: string): string {
  closeSync(openWithin(volume, subPath));
  return join(volume, subPath);
}

/**
 * A file of a volume as text; undefined if it does not exist.
 * @throws Error if it is not a regular file, too large, or outside the volume
 */
export function readFileWithin(volume: string, path: string, bytesMax: number): string | undefined {
  let handle: number;
  try {
    handle = openWithin(volume, path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
  try {
    const stat = fstatSync(handle);
    // Reading a FIFO could block forever.
    if (!stat.isFile()) throw new Error(`${path} is not a file`);
    if (stat.size > bytesMax) throw new Error(`${path} is larger than ${bytesMax} bytes`);
    return readFileSync(pathOf(handle), 'utf8');
  } finally {
    closeSync(handle);
  }
}

/**
 * Resolves symlinks in `path`, and returns its components relative to the volume's real root. Trailing components need not exist.
 * @throws Error if a link dangles or leads out of the volume
 */
export function resolveWithin(volume: string, path: string): readonly string[] {
  const root = realpathSync(volume);
  const missing: string[] = [];
  let existing = join(root, path);
  while (lstatSync(existing, { throwIfNoEntry: false }) === undefined) {
    missing.unshift(basename(existing));
    existing = dirname(existing);
  }
  const steps = relative(root, realpathSync.native(existing)).split('/');
  if (steps[0] === '..') throw new Error(`${JSON.stringify(path)} resolves to a path outside the volume`);
  return [...steps, ...missing].filter((each) => each !== '');
}

/**
 * Returns an O_PATH descriptor that the caller closes. Components are opened one by one with O_NOFOLLOW, to prevent symlink
 * races.
 */
function openWithin(
  volume: string,
  path: string,
  { createWithMode }: { readonly createWithMode?: number } = {},
): number {
  const steps = resolveWithin(volume, path);
  let handle = openSync(realpathSync(volume), O_PATH);
  try {
    for (const step of steps) {
      const next = join(pathOf(handle), step);
      const mode = lstatSync(next, { throwIfNoEntry: false }) === undefined ? createWithMode : undefined;
      // `recursive` tolerates another pod creating the directory concurrently.
      if (mode !== undefined) mkdirSync(next, { recursive: true, mode });
      const parent = handle;
      handle = openSync(next, O_PATH | constants.O_NOFOLLOW | (mode === undefined ? 0 : constants.O_DIRECTORY));
      closeSync(parent);
      if (fstatSync(handle).isSymbolicLink()) throw new Error(`${JSON.stringify(step)} has become a symbolic link`);
      // mkdir applies the umask and ignores the setgid bit.
      if (mode !== undefined) chmodSync(pathOf(handle), mode);
    }
    return handle;
  } catch (error) {
    closeSync(handle);
    throw error;
  }
}

function isSameFile(handle: number, path: string): boolean {
  const wanted = fstatSync(handle, { bigint: true });
  try {
    const found = statSync(path, { bigint: true });
    return wanted.dev === found.dev && wanted.ino === found.ino;
  } catch {
    // A stale network or FUSE mount is replaced.
    return false;
  }
}

function isOnSharedMount(handle: number): boolean {
  const id = /^mnt_id:\s*(\d+)$/mu.exec(readFileSync(`/proc/self/fdinfo/${handle}`, 'utf8'))?.[1];
  return readMounts().some((each) => each.id === id && each.peerGroup !== undefined);
}
