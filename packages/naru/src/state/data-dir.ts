/**
 * Tracks which files in a data directory belong to naru. It may hold the user's files too, which naru neither overwrites nor
 * deletes.
 */
import { existsSync, type Dirent } from 'node:fs';
import { chmod, lstat, mkdir, open, readdir, readFile, realpath, rm, rmdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { UsageError, writeDurably } from '@naru/component';
import { isMountPoint, mountsAt, removeTree, unmountBelow } from '@naru/node';
import {
  entryOf,
  files,
  GITIGNORE,
  keptVolumes,
  layouts,
  optionsFiles,
  startCommands,
  type DataDirKind,
  type Entry,
  type Layout,
} from '../spec/data-dir-layout.ts';
import { backupSettings } from '../spec/options.ts';
import { flagValue, type ProcessSpec } from '../spec/process-spec.ts';
import { formatJson } from './json-file.ts';
import { clusterFileSchema, nodeFileSchema, ownershipFileSchema } from './options-file-schema.ts';
import { readLastGood, readOptionsFile } from './options-file.ts';

/** Written before any other file and deleted after all others. A data directory may lack it. */
const OWNERSHIP_FILE = 'ownership.json';
interface Ownership {
  readonly kind: DataDirKind;
  /** Relative paths that match naru's layout but existed before its first start. */
  readonly preexisting: readonly string[];
}

/** The kind of a data directory, judging by the name of its options file. */
export const kindOf = (dataDir: string): DataDirKind | undefined =>
  (['joined-node', 'cluster'] as const).find((kind) => existsSync(join(dataDir, optionsFiles[kind])));

/** The naru command that starts the machine of a data directory from its saved options. */
export const startCommandOf = (dataDir: string) => startCommands[kindOf(dataDir) ?? 'cluster'];

/** Whether `naru token create` has opened the cluster to other hosts, possibly since its supervisor started. */
export const isJoinable = async (dataDir: string): Promise<boolean> =>
  (await readLastGood(join(dataDir, files.cluster), clusterFileSchema))?.joinable === true;

/** Returns undefined if naru has not used the directory. @throws UsageError if the ownership file is damaged */
export async function readOwnership(dataDir: string): Promise<Ownership | undefined> {
  const recorded = await readOptionsFile<Ownership & { readonly dataDir?: string }>(
    join(dataDir, OWNERSHIP_FILE),
    ownershipFileSchema,
    'delete it',
  );
  if (recorded !== undefined) return recorded;
  // Check more than the file name: other programs also have files named cluster.json and node.json.
  if (
    hasRun(dataDir, 'controller-manager') ||
    (await readLastGood(join(dataDir, files.cluster), clusterFileSchema)) !== undefined
  )
    return { kind: 'cluster', preexisting: [] };
  if (hasRun(dataDir, 'kubelet') || (await readLastGood(join(dataDir, files.joinedNode), nodeFileSchema)) !== undefined)
    return { kind: 'joined-node', preexisting: [] };
  return undefined;
}

/** Recognizes a data directory without an ownership file, even if its options file is damaged or missing. */
const hasRun = (dataDir: string, name: string): boolean =>
  [files.processes, join(files.logs, `${name}.log`), `${name}.kubeconfig`].every((each) =>
    existsSync(join(dataDir, each)),
  );

/**
 * Checks that naru can use a directory without overwriting a file of the user.
 * @returns a function that records the claim; call it before the first write
 * @throws UsageError that names the files in the way
 */
export async function claimDataDir(dataDir: string, kind: DataDirKind): Promise<() => Promise<void>> {
  const isClaimed = (await readOwnership(dataDir))?.kind === kind;
  const found = isClaimed ? [] : await findEntries(dataDir, '', layouts[kind]);
  const inTheWay = found.filter(
    ({ path, isUsable }) => !isUsable && !(kind === 'cluster' && isKeyToUse(dataDir, path)),
  );
  if (inTheWay.length > 0)
    throw new UsageError(
      `--data-dir: naru would overwrite ${inTheWay.map(({ path }) => path).join(', ')} in ${dataDir}; ` +
        'move those files, or choose another directory',
    );
  const file = join(dataDir, OWNERSHIP_FILE);
  const ownership: Ownership = { kind, preexisting: found.filter(({ isKept }) => !isKept).map(({ path }) => path) };
  return async () => {
    if (!isClaimed || !existsSync(file)) await writeDurably(file, formatJson(ownership));
    await hideFromGit(dataDir);
  };
}

const gitignoreIn = (dataDir: string): string => join(dataDir, '.gitignore');

/** The default data directory is in the working directory, which is often a project's. A .gitignore of the user's stays as it is. */
export async function hideFromGit(dataDir: string): Promise<void> {
  if (existsSync(gitignoreIn(dataDir))) return;
  await writeDurably(gitignoreIn(dataDir), GITIGNORE).catch((error: NodeJS.ErrnoException) => {
    // A supervisor must be able to take over on a full disk. The next start writes the file.
    if (error.code !== 'ENOSPC') throw error;
  });
}

/** Whether the directory's .gitignore is the one that naru has written. */
async function isHiddenFromGit(dataDir: string): Promise<boolean> {
  const text = await readFile(gitignoreIn(dataDir), 'utf8').catch(() => '');
  return text.startsWith(GITIGNORE.slice(0, GITIGNORE.indexOf('\n')));
}

/** Deletes naru's .gitignore, unless the directory has backups or volumes left to hide. */
export async function removeGitignore(dataDir: string): Promise<void> {
  if (existsSync(backupSettings({ dataDir }).dir) || (await hasKeptVolumes(dataDir))) return;
  if (await isHiddenFromGit(dataDir)) await rm(gitignoreIn(dataDir));
}

/** Deletes naru's files from a directory without a cluster, except the keys that the user may have supplied for the next one. */
export async function removeUnclaimed(dataDir: string): Promise<void> {
  if (!existsSync(dataDir) || (await readOwnership(dataDir)) !== undefined) return;
  const found = await findEntries(dataDir, '', layouts.cluster);
  const preexisting = found.map(({ path }) => path).filter((path) => isKeyToUse(dataDir, path));
  for (const kind of ['cluster', 'joined-node'] as const)
    await emptyDataDir(dataDir, { kind, preexisting }, { deletesVolumes: false });
}

/** A kubelet would let its group read its directory, which has the pods' Secrets. The data directory may not prevent that. */
export async function protectNodeDirs(dataDir: string, processes: readonly ProcessSpec[]): Promise<void> {
  for (const { args } of processes) {
    const root = flagValue(args, 'root-dir');
    if (root?.startsWith(`${dataDir}/`) !== true) continue;
    await mkdir(root, { recursive: true, mode: 0o700 });
    await chmod(root, (await stat(root)).mode & ~0o077);
  }
}

/**
 * Whether the path is key material that the user may supply: a CA or service account key pair, or another cluster's whole `pki`.
 */
function isKeyToUse(dataDir: string, path: string): boolean {
  const has = (name: string): boolean => existsSync(join(dataDir, name));
  if (path.startsWith('pki/') && has('pki/etcd/kv-1.crt')) return true;
  const [, pair] = /^(pki\/(?:ca|etcd\/ca|front-proxy-ca|sa))\.\w+$/u.exec(path) ?? [];
  return pair !== undefined && has(`${pair}.key`) && has(pair === 'pki/sa' ? `${pair}.pub` : `${pair}.crt`);
}

interface FoundEntry {
  readonly path: string;
  /** True if the entry is a directory and naru needs a directory at that path. */
  readonly isUsable: boolean;
  /** True for a volume that a reset has kept, and for the directories above it. */
  readonly isKept: boolean;
}

const isVolume = (entry: Entry | undefined): boolean => entry === 'volume' || entry === 'volume-if-used';

/** Whether a reset has left volumes in the directory. */
export async function hasKeptVolumes(dataDir: string): Promise<boolean> {
  return (await findEntries(dataDir, '', keptVolumes)).some(({ isKept }) => isKept);
}

/** Lists the existing entries that match the layout. Follows symbolic links, as a write would. */
async function findEntries(dataDir: string, directory: string, layout: Layout): Promise<readonly FoundEntry[]> {
  const found: FoundEntry[] = [];
  for (const name of await readdir(join(dataDir, directory)).catch(() => [])) {
    const entry = entryOf(layout, name);
    if (entry === undefined) continue;
    const path = join(directory, name);
    const isDirectory = (await stat(join(dataDir, path)).catch(() => undefined))?.isDirectory() === true;
    const below = typeof entry === 'object' ? await findEntries(dataDir, path, entry) : [];
    const isKept = isVolume(entry) || below.some((each) => each.isKept);
    found.push({ path, isUsable: isDirectory && entry !== 'file', isKept }, ...below);
  }
  return found;
}

/** What is left in a data directory, as relative paths. */
export interface Remains {
  readonly volumes: readonly string[];
  /** Each with the reason, unless that is obvious. */
  readonly others: readonly string[];
}

/** A directory that cannot be read counts as having files. */
async function hasFiles(dir: string): Promise<boolean> {
  const entries = await readdir(dir, { withFileTypes: true }).catch(() => undefined);
  if (entries?.every((each) => each.isDirectory()) !== true) return true;
  for (const { name } of entries) if (await hasFiles(join(dir, name))) return true;
  return false;
}

/**
 * Deletes the files that naru created in a data directory. It is safe to retry, because the files that mark the directory as
 * naru's are deleted last.
 * @param ownership undefined if the directory holds only the volumes of a deleted cluster
 */
export async function emptyDataDir(
  dataDir: string,
  ownership: Ownership | undefined,
  { deletesVolumes }: { readonly deletesVolumes: boolean },
): Promise<Remains> {
  const root = await realpath(dataDir);
  const { kind, preexisting = [] } = ownership ?? {};
  const last: readonly string[] = kind === undefined ? [] : [optionsFiles[kind], OWNERSHIP_FILE];
  const skipped = (await isHiddenFromGit(root)) ? [...last, '.gitignore'] : last;
  const [volumes, left]: [string[], string[]] = [[], []];

  const isKept = async (entry: Entry | undefined, path: string): Promise<boolean> =>
    !deletesVolumes && (entry === 'volume' || (entry === 'volume-if-used' && (await hasFiles(path))));
  const remove = async (directory: string, layout: Layout | 'everything'): Promise<void> => {
    for (const found of await readdir(join(root, directory), { withFileTypes: true })) {
      const path = join(directory, found.name);
      if (skipped.includes(path)) continue;
      const absolute = join(root, path);
      // A machine that has changed its role may have volumes under the other role's name.
      const entry =
        layout === 'everything'
          ? 'tree'
          : (entryOf(layout, found.name) ?? (directory === '' ? entryOf(keptVolumes, found.name) : undefined));
      if (typeof entry === 'object' && found.isDirectory()) await removeFrom(path, entry);
      else if (isMountPoint(absolute)) left.push(`${label(path, found)} (mount point)`);
      else if (layout === 'everything') await removeAroundMounts(path);
      else if (preexisting.includes(path)) left.push(label(path, found));
      else if (entry === 'file' && (found.isFile() || found.isSocket())) await rm(absolute, { force: true });
      else if (found.isDirectory() && (await isKept(entry, absolute))) volumes.push(path);
      else if (entry !== undefined && entry !== 'file' && found.isDirectory()) {
        if (entry === 'tree-with-mounts') unmountBelow(absolute);
        await removeAroundMounts(path);
      } else if (path === 'images.tar' && found.isFile() && (await isBuiltInImages(absolute))) await rm(absolute);
      else left.push(label(path, found));
    }
  };
  /** Deletes naru's entries in a directory, then the directory itself if it is empty and naru created it. */
  const removeFrom = async (path: string, layout: Layout): Promise<void> => {
    const before = left.length + volumes.length;
    const names = await readdir(join(root, path));
    if (names.length === 0 || names.some((name) => entryOf(layout, name) !== undefined)) await remove(path, layout);
    else left.push(`${path}/`);
    if (left.length + volumes.length > before) return;
    if (isMountPoint(join(root, path))) left.push(`${path}/ (mount point)`);
    else if (preexisting.includes(path)) left.push(`${path}/`);
    else await rmdir(join(root, path));
  };
  const removeAroundMounts = async (path: string): Promise<void> =>
    await (mountsAt(join(root, path)).length === 0 ? removeTree(join(root, path)) : remove(path, 'everything'));

  await remove('', kind === undefined ? keptVolumes : layouts[kind]);
  for (const name of last) await rm(join(root, name), { force: true });
  return { volumes: volumes.toSorted(), others: left.toSorted() };
}

const label = (path: string, found: Dirent): string =>
  found.isSymbolicLink() ? `${path} (symbolic link, not followed)` : `${path}${found.isDirectory() ? '/' : ''}`;

/**
 * Whether an images.tar is an archive of the built-in images, rather than a user's file. The index is at
 * the start of that archive.
 */
async function isBuiltInImages(path: string): Promise<boolean> {
  await using file = await open(path).catch(() => undefined);
  const start = (await file?.read({ buffer: Buffer.alloc(4096) }))?.buffer.toString('latin1') ?? '';
  return start.startsWith('oci-layout') && start.includes('"io.containerd.image.name":"naru.dev/pause:1"');
}

/** @throws UsageError if the directory, or the cluster in it, belongs to another user */
export async function refuseOtherUser(dataDir: string): Promise<void> {
  const kind = kindOf(dataDir);
  // Other users usually cannot see the files in a data directory.
  const path =
    kind === undefined
      ? await readdir(dataDir).then(
          () => undefined,
          () => dataDir,
        )
      : join(dataDir, optionsFiles[kind]);
  const { uid } = (path === undefined ? undefined : await stat(path).catch(() => undefined)) ?? {};
  if (uid === undefined || uid === process.geteuid?.()) return;
  throw new UsageError(
    `${dataDir} belongs to ${uid === 0 ? 'root: use sudo' : `user ${uid}: run this command as that user`}`,
  );
}

/** Removes an emptied data directory, unless it is a symbolic link, a mount point or the working directory. @returns the result, in words */
export async function removeIfUnused(dataDir: string, cwd: string): Promise<string> {
  const isInUse = (await lstat(dataDir)).isSymbolicLink() || (await realpath(dataDir)) === (await realpath(cwd));
  if (!isInUse) await rmdir(dataDir).catch(() => undefined);
  return existsSync(dataDir) ? `deleted everything in ${dataDir}; kept the empty directory` : `deleted ${dataDir}`;
}
