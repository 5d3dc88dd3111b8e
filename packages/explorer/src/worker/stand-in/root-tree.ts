/**
 * The root directory of a stand-in: the host's files, and the volumes at their paths. A mount point that the host lacks must not be
 * created on the host, so each directory above it is replaced by a private one, into which the host's entries are bound.
 */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  statSync,
  symlinkSync,
  writeFileSync,
  type Dirent,
} from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { attempt } from '@naru/api/attempt';
import { isWithin, removeTree } from '@naru/node';

export interface Bind {
  readonly source: string;
  /** The path that the process sees, without symbolic links. */
  readonly target: string;
  readonly isReadOnly: boolean;
}

export interface RootTreeOptions {
  /** The directory that becomes the root. */
  readonly root: string;
  readonly binds: readonly Bind[];
  /** Further directories in which the process's new files stay private. */
  readonly privateDirectories: readonly string[];
}

/** A user namespace cannot drop the other flags, which the temporary directory may have. */
const READ_ONLY = 'bind,ro,nosuid,nodev,noexec';

/** Resolves the symbolic links in the part of a path that exists. */
export const realPathOf = (path: string): string =>
  existsSync(path) ? realpathSync(path) : join(realPathOf(dirname(path)), basename(path));

/** Undefined if the path cannot be reached. */
export const isDirectory = (path: string): boolean | undefined =>
  existsSync(path) ? statSync(path).isDirectory() : undefined;

const entriesOf = (directory: string): readonly Dirent[] =>
  attempt(() => readdirSync(directory, { withFileTypes: true })) ?? [];

/** A directory, a file, or the target of a symbolic link. */
type Shape = 'directory' | 'file' | { readonly link: string | undefined };

const shapeOf = (entry: Dirent): Shape =>
  entry.isSymbolicLink()
    ? { link: attempt(() => readlinkSync(join(entry.parentPath, entry.name))) }
    : entry.isDirectory()
      ? 'directory'
      : 'file';

function create(path: string, shape: Shape): void {
  if (shape === 'directory') mkdirSync(path);
  else if (shape === 'file') writeFileSync(path, '', { flag: 'wx' });
  else if (shape.link !== undefined) symlinkSync(shape.link, path);
}

/** Gives a directory exactly these entries. It keeps those of the previous start, since there may be thousands. */
async function fill(directory: string, wanted: ReadonlyMap<string, Shape>): Promise<void> {
  const missing = new Map(wanted);
  for (const entry of entriesOf(directory))
    if (JSON.stringify(shapeOf(entry)) === JSON.stringify(wanted.get(entry.name))) missing.delete(entry.name);
    else await removeTree(join(directory, entry.name));
  for (const [name, shape] of missing) create(join(directory, name), shape);
}

/** A line of fstab(5), whose fields have octal escapes. */
function fstabLine(source: string, target: string, options: string): string {
  const escape = (path: string): string =>
    path.replaceAll(/[ \t\n\r\\]/gu, (each) => `\\${each.charCodeAt(0).toString(8).padStart(3, '0')}`);
  return `${escape(source)} ${escape(target)} none ${options}\n`;
}

/**
 * Creates the mount points.
 * @returns two files in fstab's format: the host's entries, which may vanish at any moment, and then the volumes
 */
export async function buildRootTree(
  options: RootTreeOptions,
): Promise<{ readonly host: string; readonly volumes: string }> {
  const { root, privateDirectories } = options;
  const binds = options.binds.toSorted((a, b) => a.target.length - b.target.length);
  const shapeOfBind = ({ source }: Bind): Shape => (isDirectory(source) === true ? 'directory' : 'file');
  /** The paths that the private directories must lead to. */
  const points = new Map<string, Shape>(privateDirectories.map((each) => [each, 'directory']));
  for (const [i, bind] of binds.entries()) {
    const outer = binds.slice(0, i).findLast(({ target }) => isWithin(bind.target, target));
    if (outer !== undefined) {
      const path = join(outer.source, relative(outer.target, bind.target));
      mkdirSync(dirname(path), { recursive: true });
      if (!existsSync(path)) create(path, shapeOfBind(bind));
    } else if (isDirectory(bind.target) !== isDirectory(bind.source)) points.set(bind.target, shapeOfBind(bind));
  }

  const host: string[] = [];
  const replace = async (directory: string): Promise<void> => {
    const own = new Map<string, Shape>();
    const inner = new Set<string>();
    for (const [path, shape] of points) {
      const [name = '', ...rest] = relative(directory, path).split('/');
      if (name === '' || !isWithin(path, directory)) continue;
      own.set(name, rest.length > 0 ? 'directory' : shape);
      if (rest.length > 0 || privateDirectories.includes(path)) inner.add(name);
    }
    const wanted = new Map(own);
    for (const entry of entriesOf(directory)) {
      if (own.has(entry.name)) continue;
      wanted.set(entry.name, shapeOf(entry));
      if (entry.isSymbolicLink()) continue;
      const path = join(directory, entry.name);
      // The entry that contains the root comes first, or it would copy all earlier mounts.
      host[isWithin(root, path) ? 'unshift' : 'push'](fstabLine(path, join(root, path), 'rbind'));
    }
    await fill(join(root, directory), wanted);
    for (const name of inner) await replace(join(directory, name));
  };
  mkdirSync(root, { recursive: true });
  await replace('/');
  const volumes = binds.map(({ source, target, isReadOnly }) =>
    fstabLine(source, join(root, target), isReadOnly ? READ_ONLY : 'bind'),
  );
  return { host: host.join(''), volumes: volumes.join('') };
}
