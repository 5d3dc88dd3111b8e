/** fsGroup: makes a volume's files accessible to a pod's group (upstream's volume_linux.go). */
import type { Stats } from 'node:fs';
import { chmod, lchown, lstat, readdir, realpath } from 'node:fs/promises';
import type { Pod } from '@naru/api';
import { messageOf } from '@naru/component';
import { mountsBelow } from '@naru/node';
import { specOf } from '../plan/pod-spec.ts';
import type { MountRequest } from './volume-plugin.ts';

/** The permission bits that fsGroup adds to a file. */
export const groupModes = { readOnly: 0o440, readWrite: 0o660 } as const;
/** A directory also becomes searchable and setgid, so that new files inherit its group. */
const DIRECTORY_MODE = 0o2110;
/** The number of files changed concurrently: enough to keep the thread pool busy, and still leave room for other I/O. */
const BATCH = 16;

export const fsGroupOf = (pod: Pod): number | undefined => specOf(pod).securityContext?.fsGroup;

const wantedMode = (stat: Stats): number =>
  (stat.mode & 0o7777) | groupModes.readWrite | (stat.isDirectory() ? DIRECTORY_MODE : 0);

const isOwned = (stat: Stats, gid: number): boolean =>
  stat.gid === gid && (stat.isSymbolicLink() || (stat.mode & 0o7777) === wantedMode(stat));

/** A symbolic link is not followed: its target may be outside the volume. */
async function changeOwnership(path: Buffer, stat: Stats, gid: number): Promise<void> {
  if (isOwned(stat, gid)) return;
  await lchown(path, -1, gid);
  if (!stat.isSymbolicLink()) await chmod(path, wantedMode(stat));
}

/**
 * Applies the pod's fsGroup, if it has one, to a volume, without blocking the event loop. `volume` itself may be a symbolic link.
 * Mounts inside it are skipped. Files that cannot be changed (NFS with root squashing) cause a warning but no error, as upstream.
 */
export async function applyFsGroup(
  volume: string,
  { pod, signal, warn }: Pick<MountRequest, 'pod' | 'signal' | 'warn'>,
): Promise<void> {
  const gid = fsGroupOf(pod);
  if (gid === undefined) return;
  const root = await realpath(volume);
  const rootStat = await lstat(root);
  if (specOf(pod).securityContext?.fsGroupChangePolicy === 'OnRootMismatch' && isOwned(rootStat, gid)) return;
  const mounts = new Set(mountsBelow(root));
  let failures = 0;
  let firstFailure: unknown;
  const tolerate = (error: unknown): undefined => {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT' && failures++ === 0) firstFailure = error;
    return undefined;
  };
  // Paths are bytes, since file names need not be UTF-8.
  const walk = async (directory: Buffer, directoryStat: Stats): Promise<void> => {
    const names = (await readdir(directory, 'buffer').catch(tolerate)) ?? [];
    const below: (readonly [Buffer, Stats])[] = [];
    const visit = async (name: Buffer): Promise<void> => {
      const path = Buffer.concat([directory, Buffer.from('/'), name]);
      if (mounts.size > 0 && mounts.has(path.toString())) return;
      const stat = await lstat(path);
      if (stat.isDirectory()) below.push([path, stat]);
      else await changeOwnership(path, stat, gid);
    };
    for (let i = 0; i < names.length; i += BATCH) {
      signal.throwIfAborted();
      await Promise.all(names.slice(i, i + BATCH).map(async (name) => await visit(name).catch(tolerate)));
    }
    for (const [path, stat] of below) await walk(path, stat);
    // The directory itself is changed last, so that OnRootMismatch does not mistake an interrupted walk for a finished one.
    await changeOwnership(directory, directoryStat, gid).catch(tolerate);
  };
  await walk(Buffer.from(root), rootStat);
  if (failures > 0)
    warn('FailedApplyFSGroup', `fsGroup ${gid} was not applied to ${failures} files: ${messageOf(firstFailure)}`);
}
