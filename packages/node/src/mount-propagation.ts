/**
 * Mount propagation on hosts whose mounts are private. A mount is made shared when a container needs it, and gets its former
 * propagation type back when the last node that needed it stops. One record file per mount and node tracks that across clusters.
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { realpath, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { isWithin } from './host-paths.ts';
import { readMounts, type MountEntry } from './mounts.ts';
import { readOrEmpty } from './read-or-empty.ts';
import { runProgram } from './run-program.ts';

/** The records of this mount namespace, since mount IDs mean nothing in another. They do not survive a reboot. */
const recordsDirectory = (): string => `/run/naru_shared-mounts-${statSync('/proc/self/ns/mnt').ino}`;

const digest = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 16);

/** Includes the path, because the kernel reuses mount IDs. */
const keyOf = ({ id, path }: MountEntry): string => `${id}-${digest(path)}`;

/** A record is named `MOUNT_KEY.OWNER_DIGEST`, and contains the owner. */
function listRecords(directory: string): readonly { readonly file: string; readonly key: string }[] {
  const names = existsSync(directory) ? readdirSync(directory) : [];
  return names.map((name) => ({ file: join(directory, name), key: name.slice(0, name.indexOf('.')) }));
}

/** The topmost mount at each mount point. */
const visibleMounts = (): readonly MountEntry[] => [...new Map(readMounts().map((each) => [each.path, each])).values()];

/**
 * Makes mounts below `path` propagate to a container and, if `isBidirectional`, back. Changes nothing if the mount that contains
 * `path` allows that already, as under systemd.
 * @param owner the root directory of the kubelet, for `restorePropagation`
 */
export async function ensurePropagation(
  path: string,
  { owner, isBidirectional }: { readonly owner: string; readonly isBidirectional: boolean },
): Promise<void> {
  const real = await realpath(path).catch(() => undefined);
  // The runtime creates a missing hostPath.
  if (real === undefined) return await ensurePropagation(join(path, '..'), { owner, isBidirectional });
  const directory = recordsDirectory();
  const changed = new Set(listRecords(directory).map(({ key }) => key));
  const propagates = ({ peerGroup, isSlave }: MountEntry): boolean =>
    peerGroup !== undefined || (isSlave && !isBidirectional);
  const needsRecord = (mount: MountEntry): boolean => !propagates(mount) || changed.has(keyOf(mount));
  const mounts = visibleMounts();
  const [parent] = mounts.filter((each) => isWithin(real, each.path)).toSorted((a, b) => b.path.length - a.path.length);
  if (parent === undefined || !needsRecord(parent)) return;
  const share = async (mount: MountEntry): Promise<void> => {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    writeFileSync(join(directory, `${keyOf(mount)}.${digest(owner)}`), owner);
    if (!propagates(mount)) await runProgram('mount', ['--no-canonicalize', '--make-shared', mount.path]);
  };
  await share(parent);
  for (const mount of mounts)
    // A submount may be hidden by a mount on one of its parents, or be gone by now.
    if (mount !== parent && isWithin(mount.path, real) && needsRecord(mount)) await share(mount).catch(() => undefined);
}

/**
 * Undoes `ensurePropagation` for the owners at or below `ownerDirectory`, and for owners that were moved or deleted. A mount that
 * another owner still needs stays shared.
 */
export async function restorePropagation(ownerDirectory: string): Promise<void> {
  const directory = recordsDirectory();
  const released = listRecords(directory).filter(({ file }) => {
    // Empty if another node is writing or has just deleted the record.
    const owner = readOrEmpty(file);
    return owner !== '' && (isWithin(owner, ownerDirectory) || !existsSync(owner));
  });
  for (const { file } of released) rmSync(file, { force: true });
  const unused = new Set(released.map(({ key }) => key));
  for (const { key } of listRecords(directory)) unused.delete(key);
  for (const mount of visibleMounts()) {
    if (!unused.has(keyOf(mount))) continue;
    const type = mount.isSlave ? '--make-slave' : '--make-private';
    // Other nodes may be unmounting their volumes at the same time.
    await runProgram('mount', ['--no-canonicalize', type, mount.path]).catch(() => undefined);
  }
  await rmdir(directory).catch(() => undefined);
}
