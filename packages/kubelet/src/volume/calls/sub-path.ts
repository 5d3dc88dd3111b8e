/**
 * Resolves paths inside a volume safely. Containers can write to the volume, so symlinks must never lead the kubelet outside it.
 */
import {
  chmod,
  constants,
  lstat,
  mkdir,
  open,
  readFile,
  realpath,
  stat,
  writeFile,
  type FileHandle,
} from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { isMountPoint, readMounts, removeTree, unmountTree } from '@naru/node';
import { runMount } from '../mount-command.ts';
import { ignoreMissing } from './files.ts';

/** open(2)'s O_PATH, which Node.js does not export. It opens a file of any type without reading it. */
const O_PATH = 0o10000000;

const pathOf = (handle: FileHandle): string => `/proc/self/fd/${handle.fd}`;
const isMissing = async (path: string): Promise<boolean> => (await lstat(path).catch(ignoreMissing)) === undefined;

async function mount(...args: readonly string[]): Promise<void> {
  await runMount('--no-canonicalize', ...args);
}

/**
 * Creates a subPath that does not exist, as a directory. Each new directory gets the mode of the volume's root, so a user who can
 * write to the volume can write to it.
 * @throws Error if it would be outside the volume, or a dangling link is in the way
 */
export async function createSubPath(volume: string, subPath: string): Promise<void> {
  try {
    await stat(join(volume, subPath));
  } catch (error) {
    // Any other problem is reported when the subPath is opened.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT')
      await (await openWithin(volume, subPath, { createWithMode: (await stat(volume)).mode & 0o7777 })).close();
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
  const handle = await openWithin(volume, subPath);
  try {
    if (isMountPoint(mountPoint) && (await isSameFile(handle, mountPoint))) return mountPoint;
    await unmountTree(target);
    await removeTree(target);
    await mkdir(dirname(mountPoint), { recursive: true, mode: 0o750 });
    if (isBidirectional) {
      await mount('--bind', '--make-private', target, target);
      await mount('--make-shared', target);
    }
    if ((await handle.stat()).isDirectory()) await mkdir(mountPoint);
    else await writeFile(mountPoint, '');
    const propagation = !isBidirectional && (await isOnSharedMount(handle)) ? ['--make-slave'] : [];
    await mount('--bind', ...propagation, `/proc/${process.pid}/fd/${handle.fd}`, mountPoint);
    return mountPoint;
  } finally {
    await handle.close();
  }
}

/** Resolves a subPath's host path without mounting it. @throws Error if it is missing or leads out of the volume */
export async function locateSubPath(volume: string, subPath: string): Promise<string> {
  await (await openWithin(volume, subPath)).close();
  return join(volume, subPath);
}

/**
 * A file of a volume as text; undefined if it does not exist.
 * @throws Error if it is not a regular file, too large, or outside the volume
 */
export async function readFileWithin(volume: string, path: string, bytesMax: number): Promise<string | undefined> {
  let handle: FileHandle;
  try {
    handle = await openWithin(volume, path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
  try {
    const file = await handle.stat();
    // Reading a FIFO could block forever.
    if (!file.isFile()) throw new Error(`${path} is not a file`);
    if (file.size > bytesMax) throw new Error(`${path} is larger than ${bytesMax} bytes`);
    return await readFile(pathOf(handle), 'utf8');
  } finally {
    await handle.close();
  }
}

/**
 * Resolves symlinks in `path`, and returns its components relative to the volume's real root. Trailing components need not exist.
 * @throws Error if a link dangles or leads out of the volume
 */
export async function resolveWithin(volume: string, path: string): Promise<readonly string[]> {
  const root = await realpath(volume);
  const missing: string[] = [];
  let existing = join(root, path);
  while (await isMissing(existing)) {
    missing.unshift(basename(existing));
    existing = dirname(existing);
  }
  const steps = relative(root, await realpath(existing)).split('/');
  if (steps[0] === '..') throw new Error(`${JSON.stringify(path)} resolves to a path outside the volume`);
  return [...steps, ...missing].filter((each) => each !== '');
}

/**
 * Returns an O_PATH descriptor that the caller closes. Components are opened one by one with O_NOFOLLOW, to prevent symlink
 * races.
 */
async function openWithin(
  volume: string,
  path: string,
  { createWithMode }: { readonly createWithMode?: number } = {},
): Promise<FileHandle> {
  const steps = await resolveWithin(volume, path);
  let handle = await open(await realpath(volume), O_PATH);
  try {
    for (const step of steps) {
      const next = join(pathOf(handle), step);
      const mode = (await isMissing(next)) ? createWithMode : undefined;
      // `recursive` tolerates another pod creating the directory concurrently.
      if (mode !== undefined) await mkdir(next, { recursive: true, mode });
      const parent = handle;
      handle = await open(next, O_PATH | constants.O_NOFOLLOW | (mode === undefined ? 0 : constants.O_DIRECTORY));
      await parent.close();
      if ((await handle.stat()).isSymbolicLink()) throw new Error(`${JSON.stringify(step)} has become a symbolic link`);
      // mkdir applies the umask and ignores the setgid bit.
      if (mode !== undefined) await chmod(pathOf(handle), mode);
    }
    return handle;
  } catch (error) {
    await handle.close();
    throw error;
  }
}

async function isSameFile(handle: FileHandle, path: string): Promise<boolean> {
  const wanted = await handle.stat({ bigint: true });
  try {
    const found = await stat(path, { bigint: true });
    return wanted.dev === found.dev && wanted.ino === found.ino;
  } catch {
    // A stale network or FUSE mount is replaced.
    return false;
  }
}

async function isOnSharedMount(handle: FileHandle): Promise<boolean> {
  const id = /^mnt_id:\s*(\d+)$/mu.exec(await readFile(`/proc/self/fdinfo/${handle.fd}`, 'utf8'))?.[1];
  return readMounts().some((each) => each.id === id && each.peerGroup !== undefined);
}
