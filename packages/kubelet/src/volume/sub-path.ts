import { execFileSync, type ExecFileSyncOptions } from 'node:child_process';
import {
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { mountsBelow } from '@naru/component';

/** open(2)'s O_PATH, which Node has no name for: a handle on a file of any kind, without reading it. */
const O_PATH = 0o10000000;
/** What a program says goes into the error that is thrown when it fails. */
const quiet = { stdio: ['ignore', 'ignore', 'pipe'] } as const satisfies ExecFileSyncOptions;

/**
 * Mounts a part of a volume at `target`, anew if it was. Links are followed as long as they stay in the volume; then each step of the
 * way is opened by itself, so that a container that writes to the volume cannot lead it elsewhere meanwhile. What is missing is
 * made, folders.
 * @throws Error when the way leads out of the volume
 */
export function mountSubPath(volume: string, subPath: string, target: string): void {
  const handle = openWithin(volume, subPath, { makesFolders: true });
  try {
    if (mountsBelow(dirname(target)).includes(target)) execFileSync('umount', [target], quiet);
    rmSync(target, { recursive: true, force: true });
    mkdirSync(dirname(target), { recursive: true });
    if (fstatSync(handle).isDirectory()) mkdirSync(target);
    else writeFileSync(target, '');
    execFileSync('mount', ['--no-canonicalize', '--bind', `/proc/${process.pid}/fd/${handle}`, target], quiet);
  } finally {
    closeSync(handle);
  }
}

/**
 * A file of a volume as text, without leaving the volume by a link; undefined if it is not there.
 * @throws Error when it is none, too large, or elsewhere
 */
export function readFileWithin(volume: string, path: string, bytesMax: number): string | undefined {
  let handle: number;
  try {
    handle = openWithin(volume, path, { makesFolders: false });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
  try {
    const stat = fstatSync(handle);
    // A pipe might never end.
    if (!stat.isFile()) throw new Error(`${path} is not a file`);
    if (stat.size > bytesMax) throw new Error(`${path} is larger than ${bytesMax} bytes`);
    return readFileSync(`/proc/self/fd/${handle}`, 'utf8');
  } finally {
    closeSync(handle);
  }
}

/** A handle on what is at `path` in a volume, which the caller closes. */
function openWithin(volume: string, path: string, options: { readonly makesFolders: boolean }): number {
  const steps = resolveWithin(volume, path);
  let handle = openSync(realpathSync(volume), O_PATH);
  try {
    for (const step of steps) {
      const next = openStep(`/proc/self/fd/${handle}/${step}`, options);
      closeSync(handle);
      handle = next;
    }
    return handle;
  } catch (error) {
    closeSync(handle);
    throw error;
  }
}

/** The steps from the volume to where `subPath` leads now. */
function resolveWithin(volume: string, subPath: string): readonly string[] {
  const root = realpathSync(volume);
  const missing: string[] = [];
  let path = join(root, subPath);
  while (lstatSync(path, { throwIfNoEntry: false }) === undefined) {
    missing.unshift(basename(path));
    path = dirname(path);
  }
  const real = realpathSync(path);
  if (real !== root && !real.startsWith(`${root}/`))
    throw new Error(`subpath ${JSON.stringify(subPath)} not within volume path`);
  return [...relative(root, real).split('/'), ...missing].filter((each) => each !== '');
}

function openStep(path: string, { makesFolders }: { readonly makesFolders: boolean }): number {
  const flags = O_PATH | constants.O_NOFOLLOW;
  if (makesFolders && lstatSync(path, { throwIfNoEntry: false }) === undefined) mkdirSync(path, { mode: 0o750 });
  const handle = openSync(path, flags);
  // So opened, a link is itself.
  if (!fstatSync(handle).isSymbolicLink()) return handle;
  closeSync(handle);
  throw new Error('the way to a subpath has become a symbolic link');
}
