/**
 * The layout of ConfigMap, Secret, downwardAPI and projected volumes (upstream's AtomicWriter). The files are in a timestamped
 * directory, `..data` links to it, and each top-level name links into `..data`. An update is a new directory and one rename.
 */
import { randomBytes } from 'node:crypto';
import {
  chmodSync,
  chownSync,
  existsSync,
  lchownSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { join, posix } from 'node:path';
import { removeTree } from '@naru/node';
import { groupModes } from './group-modes.ts';
import { paced } from './paced.ts';

export interface ProjectedFile {
  readonly data: Buffer;
  readonly mode: number;
  /** The owner; default: the kubelet's user. */
  readonly uid?: number;
}

/** Files of a volume by their relative path. */
export type Payload = ReadonlyMap<string, ProjectedFile>;

const DATA_LINK = '..data';
const NEW_DATA_LINK = '..data_tmp';
const TIMESTAMPED = /^\.\.\d{4}(?:_\d\d){5}\.\d+$/u;
const DIRECTORY_MODE = 0o755;
/** The directory mode bits for fsGroup: setgid, and readable by the group. */
const GROUP_DIRECTORY_MODE = 0o2110 | groupModes.readOnly;
const UNCHANGED_ID = -1;
const FILES_PER_TURN = 32;

/**
 * Atomically replaces the files in a directory with `payload`. If `gid` (the pod's fsGroup) is given, that group owns and can
 * read them. Only files from an earlier call are removed, since other entries may be mount points of other volumes. Calls for one
 * directory must not overlap. Resolves with whether the files changed.
 */
export async function writeAtomically(directory: string, payload: Payload, now: Date, gid?: number): Promise<boolean> {
  const groupMode = gid === undefined ? 0 : groupModes.readOnly;
  const files = new Map(
    [...payload].map(([path, file]) => [cleanPath(path), { ...file, mode: file.mode | groupMode }]),
  );
  mkdirSync(directory, { recursive: true, mode: DIRECTORY_MODE });
  if (gid !== undefined) shareDirectory(directory, gid);
  let current = linkTarget(join(directory, DATA_LINK));
  const isChanged = current === undefined || !(await holds(join(directory, current), files));
  if (isChanged) {
    current = `..${now.toISOString().slice(0, 19).replaceAll(/[-T:]/gu, '_')}.${randomBytes(4).readUInt32BE()}`;
    await writeFiles(join(directory, current), files);
    // The temporary link is left over if a kubelet was killed between the next two steps.
    rmSync(join(directory, NEW_DATA_LINK), { force: true });
    symlinkSync(current, join(directory, NEW_DATA_LINK));
    renameSync(join(directory, NEW_DATA_LINK), join(directory, DATA_LINK));
  }
  // This also runs when nothing changed, to finish an interrupted update.
  await linkNames(directory, new Map([...files].map(([path, { uid }]) => [path.split('/')[0] ?? path, uid])));
  for (const name of readdirSync(directory))
    if (TIMESTAMPED.test(name) && name !== current) await removeTree(join(directory, name));
  return isChanged;
}

/** Whether a directory was filled by `writeAtomically`. */
export function isWritten(directory: string): boolean {
  return existsSync(join(directory, DATA_LINK));
}

/**
 * Creates the mount point for another volume at a relative `path`, which a runtime cannot do inside a read-only mount. As
 * upstream, it replaces a projected entry with the same top-level name, so that updates do not remove the mount point.
 */
export function makeMountPoint(directory: string, path: string): void {
  const steps = path.split('/');
  const [name = ''] = steps;
  if (isOwnLink(directory, name)) unlinkSync(join(directory, name));
  let reached = directory;
  for (const step of steps) {
    reached = join(reached, step);
    const stat = lstatSync(reached, { throwIfNoEntry: false });
    if (stat === undefined) makeDirectory(reached);
    // A non-directory here is the process runtime's symlink to the other volume.
    else if (!stat.isDirectory()) return;
  }
}

/** Normalizes a payload path. @throws Error if it leaves the volume or uses a reserved name */
export function cleanPath(path: string): string {
  const clean = posix.normalize(path).replace(/\/$/u, '');
  if (clean === '.' || posix.isAbsolute(path) || path.split('/').includes('..') || clean.startsWith('..'))
    throw new Error(`invalid path: ${JSON.stringify(path)}`);
  return clean;
}

function linkTarget(path: string): string | undefined {
  return lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true ? readlinkSync(path) : undefined;
}

const isOwnLink = (directory: string, name: string): boolean =>
  linkTarget(join(directory, name)) === join(DATA_LINK, name);

/** A link gets the owner of its file, as upstream. */
async function linkNames(directory: string, owners: ReadonlyMap<string, number | undefined>): Promise<void> {
  const names = new Set(owners.keys());
  const present = new Set(readdirSync(directory));
  for await (const name of paced(names.difference(present), FILES_PER_TURN)) {
    symlinkSync(join(DATA_LINK, name), join(directory, name));
    const uid = owners.get(name);
    if (uid !== undefined) lchownSync(join(directory, name), uid, UNCHANGED_ID);
  }
  for await (const name of paced(present.difference(names), FILES_PER_TURN))
    if (isOwnLink(directory, name)) unlinkSync(join(directory, name));
}

/** Sets the directory's group and setgid bit, so that new entries inherit the group. */
function shareDirectory(directory: string, gid: number): void {
  const { gid: present, mode } = statSync(directory);
  if (present !== gid) chownSync(directory, UNCHANGED_ID, gid);
  if ((mode & GROUP_DIRECTORY_MODE) !== GROUP_DIRECTORY_MODE) chmodSync(directory, mode | GROUP_DIRECTORY_MODE);
}

/** Creates a directory whose mode does not depend on the umask. An inherited setgid bit is kept. */
function makeDirectory(path: string): void {
  mkdirSync(path, { mode: DIRECTORY_MODE });
  chmodSync(path, statSync(path).mode | DIRECTORY_MODE);
}

/** Writes the payload to a new directory. On failure it is removed, or each retry on a full disk would leave another one. */
async function writeFiles(root: string, files: Payload): Promise<void> {
  try {
    makeDirectory(root);
    for await (const [path, { data, mode, uid }] of paced(files, FILES_PER_TURN)) {
      let parent = root;
      for await (const step of paced(path.split('/').slice(0, -1), FILES_PER_TURN)) {
        parent = join(parent, step);
        if (!existsSync(parent)) makeDirectory(parent);
      }
      const file = join(root, path);
      writeFileSync(file, data, { mode: 0o600 });
      if (uid !== undefined) chownSync(file, uid, UNCHANGED_ID);
      chmodSync(file, mode);
    }
  } catch (error) {
    await removeTree(root);
    throw error;
  }
}

async function holds(root: string, files: Payload): Promise<boolean> {
  if (!existsSync(root)) return false;
  const directories = [root];
  let count = 0;
  for await (const directory of paced(directories, FILES_PER_TURN))
    for (const entry of readdirSync(directory, { withFileTypes: true }))
      if (entry.isDirectory()) directories.push(join(directory, entry.name));
      else if (entry.isFile()) count++;
  if (count !== files.size) return false;
  for await (const [path, file] of paced(files, FILES_PER_TURN)) if (!isSameFile(join(root, path), file)) return false;
  return true;
}

function isSameFile(path: string, { data, mode }: ProjectedFile): boolean {
  try {
    return (statSync(path).mode & 0o777) === mode && readFileSync(path).equals(data);
  } catch {
    // The file is missing, or its mode makes it unreadable for a non-root kubelet.
    return false;
  }
}
