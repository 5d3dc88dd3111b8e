/**
 * Which data directory owns a set of namespaces, sockets, cgroups, rules and routes. Their names follow from the port base or the node
 * name, which several directories can share. A copy has the same files too, so a directory is identified by its inode, which a rename keeps.
 */
import { existsSync, globSync, readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { RefusedError } from '../errors.ts';
import { runFolderOf, type JoinOptions } from '../joining/joined-node.ts';
import { files, type ClusterOptions } from '../topology.ts';
import { containerNetwork } from './container-network.ts';

/** In the run folder, which is created before all else and removed last. Earlier releases wrote none. */
const OWNER_FILE = 'owner.json';

export interface Claimant {
  readonly runFolder: string;
  readonly dataDir: string;
}

interface Directory {
  readonly path: string;
  /** Device and inode; undefined if the directory does not exist. */
  readonly id: string | undefined;
}

type Owner =
  /** Nothing of that name is on the machine. */
  | { readonly is: 'absent' }
  | { readonly is: 'self'; readonly hasMoved: boolean }
  | { readonly is: 'other'; readonly path: string }
  /** Left by a killed cluster whose directory is no longer at `path`. */
  | { readonly is: 'gone'; readonly path: string };

/** Processes and their files can vanish at any time. */
function attempt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

const idOf = (path: string): string | undefined =>
  attempt(() => {
    const { dev, ino } = statSync(path, { bigint: true });
    return `${dev}:${ino}`;
  });

const readJson = (path: string): unknown => JSON.parse(readFileSync(path, 'utf8'));

function runFolderOfDataDir(dataDir: string): string | undefined {
  const node = attempt(() => readJson(join(dataDir, files.joinedNode)) as JoinOptions | null);
  if (node?.nodeName !== undefined) return runFolderOf(node.nodeName);
  const cluster = attempt(() => readJson(join(dataDir, files.cluster)) as ClusterOptions | null);
  return cluster?.runtime === 'containerd' ? containerNetwork({ ...cluster, nodes: 0 }).runFolder : undefined;
}

/** The directory whose processes use the run folder. In every release a supervised process has its data directory as working directory. */
function findRunning(runFolder: string): Directory | undefined {
  for (const pid of readdirSync('/proc').filter((each) => /^\d+$/u.test(each))) {
    const cwd = `/proc/${pid}/cwd`;
    const args = attempt(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8')) ?? '';
    if (!/--(?:kubeconfig|etcd-servers|initial-cluster|config)\b/u.test(args)) continue;
    const table = (): readonly { pid: number }[] => readJson(join(cwd, files.processes)) as { pid: number }[];
    if (attempt(() => table().some((each) => each.pid === Number(pid))) !== true) continue;
    // A container on this machine can have a run folder of the same name.
    if (runFolderOfDataDir(cwd) === runFolder && idOf(`/proc/${pid}/root${runFolder}`) === idOf(runFolder))
      return { path: attempt(() => readlinkSync(cwd)) ?? cwd, id: idOf(cwd) };
  }
  return undefined;
}

/** The directory of the containers that a killed cluster of an earlier release left: each has a link into its containerd's root. */
function findByContainers(runFolder: string): Directory | undefined {
  for (const link of globSync('{,*/}state/io.containerd.runtime.v2.task/*/*/work', { cwd: runFolder })) {
    const target = attempt(() => readlinkSync(join(runFolder, link))) ?? '';
    const [, path] = /^(.*)\/containerd(?:-\d+)?\/root\//u.exec(target) ?? [];
    if (path !== undefined) return { path, id: idOf(path) };
  }
  return undefined;
}

/** Whether a directory was at `path` when it was last started: its containerd's configuration has absolute paths. */
function wasStartedAt(dataDir: string, path: string): boolean {
  const start = JSON.stringify(join(path, 'containerd')).slice(0, -1);
  return ['containerd', 'containerd-1'].some((each) =>
    attempt(() => readFileSync(join(dataDir, each, 'config.toml'), 'utf8').includes(`root = ${start}`)),
  );
}

const holdsOptions = (dataDir: string): boolean =>
  [files.cluster, files.joinedNode].some((each) => existsSync(join(dataDir, each)));

function findOwner({ runFolder, dataDir }: Claimant): Owner {
  if (!existsSync(runFolder)) return { is: 'absent' };
  const recorded = attempt(() => readJson(join(runFolder, OWNER_FILE)) as Directory);
  const running = findRunning(runFolder);
  const owner = running ?? recorded ?? findByContainers(runFolder);
  // Without processes or containers there is nothing to lose.
  if (owner === undefined) return { is: 'self', hasMoved: false };
  const { path, id } = owner;
  const isInPlace = id !== undefined && idOf(path) === id;
  if (id === idOf(dataDir)) return { is: 'self', hasMoved: !isInPlace };
  if (running !== undefined || (isInPlace && holdsOptions(path))) return { is: 'other', path };
  return wasStartedAt(dataDir, path) ? { is: 'self', hasMoved: true } : { is: 'gone', path };
}

/** Whether the machine has something under this name, and it belongs to this data directory. */
export const ownsMachine = (claimant: Claimant): boolean => findOwner(claimant).is === 'self';

/** Whether what is on the machine was set up by an earlier release, which did not mark its routes. */
export const isFromEarlierRelease = ({ runFolder }: Pick<Claimant, 'runFolder'>): boolean =>
  existsSync(runFolder) && !existsSync(join(runFolder, OWNER_FILE));

/** @throws RefusedError if another data directory owns the names */
export function refuseOtherOwner(claimant: Claimant): void {
  const owner = findOwner(claimant);
  if (owner.is === 'other')
    throw new RefusedError(
      `${claimant.runFolder} and its network are in use by the cluster in ${owner.path}; ` +
        `run \`naru down --data-dir ${owner.path}\` first, or use another --port-base for a new cluster`,
    );
}

/**
 * Makes the data directory the owner. `release` removes what cannot be reused: everything that refers to a directory's former path.
 * @throws RefusedError if another data directory owns the names
 */
export async function claimMachine(claimant: Claimant, release: () => Promise<void>): Promise<void> {
  const { runFolder, dataDir } = claimant;
  refuseOtherOwner(claimant);
  const owner = findOwner(claimant);
  if (owner.is === 'gone' || (owner.is === 'self' && owner.hasMoved)) await release();
  await mkdir(runFolder, { recursive: true, mode: 0o711 });
  const record: Directory = { path: dataDir, id: idOf(dataDir) };
  // Of two clusters that start at the same moment, one fails here.
  await writeFile(join(runFolder, OWNER_FILE), JSON.stringify(record), { flag: owner.is === 'absent' ? 'wx' : 'w' });
}
