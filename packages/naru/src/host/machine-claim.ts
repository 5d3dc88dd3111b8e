/**
 * Tracks which data directory owns a set of host resources: namespaces, sockets, cgroups, firewall rules and routes. Their names
 * derive from the port base or the node name, which several directories can share. A copied directory has the same files too, so
 * a directory is identified by its inode, which survives a rename.
 */
import { existsSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { chmod, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { attempt } from '@naru/api/attempt';
import { shellWord } from '@naru/component';
import { processIds } from '@naru/node/processes';
import { RefusedError } from '../base/errors.ts';
import { findLostRange, onlyRanges } from '../spec/address-ranges.ts';
import { files } from '../spec/data-dir-layout.ts';
import type { AddressRanges } from '../spec/options.ts';

/** Stored in the run directory, which is created first and removed last. */
const OWNER_FILE = 'owner.json';

export interface Claimant {
  readonly runDir: string;
  readonly dataDir: string;
  /** The ranges that it routes. */
  readonly ranges?: AddressRanges;
}

interface Directory {
  readonly path: string;
  /** Device and inode; undefined if the directory does not exist. */
  readonly id: string | undefined;
}

interface OwnerRecord extends Directory {
  readonly ranges?: AddressRanges | undefined;
}

type Owner =
  /** The host has no resources with these names. */
  | { readonly is: 'absent' }
  | { readonly is: 'self'; readonly hasMoved: boolean }
  | { readonly is: 'other'; readonly path: string }
  /** The resources were left by a killed cluster whose data directory is not at `path` anymore. */
  | { readonly is: 'gone'; readonly path: string };

const idOf = (path: string): string | undefined =>
  attempt(() => {
    const { dev, ino } = statSync(path, { bigint: true });
    return `${dev}:${ino}`;
  });

const readJson = (path: string): unknown => JSON.parse(readFileSync(path, 'utf8'));

const readRecord = (runDir: string): OwnerRecord | undefined =>
  attempt(() => readJson(join(runDir, OWNER_FILE)) as OwnerRecord);

/** The current path of the recorded directory, if its processes run. It is the working directory of a supervised process. */
function findRunning(runDir: string, { id }: Directory): string | undefined {
  const recordedAtMs = attempt(() => statSync(join(runDir, OWNER_FILE)).mtimeMs) ?? Infinity;
  for (const pid of processIds()) {
    const cwd = `/proc/${pid}/cwd`;
    const table = (): readonly { pid: number }[] => readJson(join(cwd, files.processes)) as { pid: number }[];
    // A newer directory can have the inode of a deleted one.
    const isOwner = (): boolean =>
      statSync(cwd).birthtimeMs <= recordedAtMs && table().some((each) => each.pid === pid);
    if (idOf(cwd) === id && attempt(isOwner) === true) return attempt(() => readlinkSync(cwd)) ?? cwd;
  }
  return undefined;
}

/**
 * Whether `dataDir` was located at `path` when it last started, judging by the absolute paths in its containerd configuration.
 */
function wasStartedAt(dataDir: string, path: string): boolean {
  const start = JSON.stringify(join(path, 'containerd')).slice(0, -1);
  return ['containerd', 'containerd-1'].some((each) =>
    attempt(() => readFileSync(join(dataDir, each, 'config.toml'), 'utf8').includes(`root = ${start}`)),
  );
}

const holdsOptions = (dataDir: string): boolean =>
  [files.cluster, files.joinedNode].some((each) => existsSync(join(dataDir, each)));

function findOwner({ runDir, dataDir }: Claimant): Owner {
  if (!existsSync(runDir)) return { is: 'absent' };
  const owner = readRecord(runDir);
  // With no owner, it is safe to take over the resources.
  if (owner === undefined) return { is: 'self', hasMoved: false };
  const running = findRunning(runDir, owner);
  const { id } = owner;
  const path = running ?? owner.path;
  const isInPlace = id !== undefined && idOf(path) === id;
  if (id === idOf(dataDir)) return { is: 'self', hasMoved: !isInPlace };
  if (running !== undefined || (isInPlace && holdsOptions(path))) return { is: 'other', path };
  return wasStartedAt(dataDir, path) ? { is: 'self', hasMoved: true } : { is: 'gone', path };
}

/** Whether the host resources exist and belong to this data directory. */
export const ownsMachine = (claimant: Claimant): boolean => findOwner(claimant).is === 'self';

/** Whether the host resources belong to a data directory that was deleted or moved from this path. */
export function ownedMachine(claimant: Claimant): boolean {
  const owner = findOwner(claimant);
  return owner.is === 'gone' && owner.path === claimant.dataDir;
}

/** The path of the data directory that owns the host resources, if it is another one. */
export function findOtherOwner(claimant: Claimant): string | undefined {
  const owner = findOwner(claimant);
  return owner.is === 'other' ? owner.path : undefined;
}

/** The ranges with which the host resources were set up, perhaps by a cluster that is gone; undefined if they were not recorded. */
export const claimedRanges = (runDir: string): AddressRanges | undefined => readRecord(runDir)?.ranges;

/** @throws RefusedError if another data directory owns the host resources */
export function refuseOtherOwner(claimant: Claimant): void {
  const owner = findOtherOwner(claimant);
  if (owner !== undefined)
    throw new RefusedError(
      `${claimant.runDir} and its network are in use by the cluster in ${owner}; ` +
        `run \`naru down --data-dir ${shellWord(owner)}\` first, or use another --port-base for a new cluster`,
    );
}

/**
 * Records the data directory as the owner. Calls `release` first if the existing resources refer to an outdated directory path
 * or range.
 * @throws RefusedError if another data directory owns the host resources
 */
export async function claimMachine(claimant: Claimant, release: () => Promise<void>): Promise<void> {
  const { runDir, dataDir, ranges } = claimant;
  refuseOtherOwner(claimant);
  const owner = findOwner(claimant);
  // A new directory can get the inode of a deleted one.
  const hasOtherRanges = findLostRange(claimedRanges(runDir) ?? {}, ranges ?? {}) !== undefined;
  if (owner.is === 'gone' || (owner.is === 'self' && owner.hasMoved) || hasOtherRanges) await release();
  await mkdir(runDir, { recursive: true, mode: 0o711 });
  await chmod(runDir, 0o711);
  const record: OwnerRecord = { path: dataDir, id: idOf(dataDir), ranges: ranges && onlyRanges(ranges) };
  // The exclusive create makes one of two concurrently starting clusters fail.
  await writeFile(join(runDir, OWNER_FILE), JSON.stringify(record), { flag: owner.is === 'absent' ? 'wx' : 'w' });
}
