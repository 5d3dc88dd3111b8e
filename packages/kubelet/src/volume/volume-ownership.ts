/** fsGroup: makes a volume's files accessible to a pod's group (upstream's volume_linux.go). */
import type { Pod } from '@naru/api';
import { readMounts } from '@naru/node';
import { specOf } from '../plan/pod-spec.ts';
import type { VolumeAccess } from './access/volume-access.ts';
import type { StepResult } from './calls/fs-group.ts';
import type { MountRequest } from './volume-plugin.ts';

/** The files changed in one call. The volume's other calls run between two batches. */
const BATCH = 64;

export const fsGroupOf = (pod: Pod): number | undefined => specOf(pod).securityContext?.fsGroup;

const bytesOf = (path: string): string => Buffer.from(path).toString('latin1');

/**
 * Applies the pod's fsGroup, if it has one, to a volume. `volume` itself may be a symbolic link. Mounts inside it are skipped.
 * Files that cannot be changed (NFS with root squashing) cause a warning but no error, as upstream.
 */
export async function applyFsGroup(
  access: VolumeAccess,
  volume: string,
  { pod, signal, warn }: Pick<MountRequest, 'pod' | 'signal' | 'warn'>,
): Promise<void> {
  const gid = fsGroupOf(pod);
  if (gid === undefined) return;
  const { root, isOwned } = await access.call({ volume }, 'inspectRoot', volume, gid);
  if (specOf(pod).securityContext?.fsGroupChangePolicy === 'OnRootMismatch' && isOwned) return;
  const mounts = new Set(readMounts().map(({ path }) => bytesOf(path)));
  // The walk waits for a slow call, or it would never get past a huge directory.
  const onStuck = (): void =>
    warn('VolumePermissionChangeInProgress', `Setting volume ownership for ${volume} is taking longer than expected`);
  const target = { volume, onStuck };
  let failures = 0;
  let firstFailure: string | undefined;
  const tally = (result: StepResult): readonly string[] => {
    signal.throwIfAborted();
    failures += result.failures.length;
    firstFailure ??= result.failures[0];
    return result.found;
  };
  const walk = async (directory: string): Promise<void> => {
    const names = tally(await access.call(target, 'listDirectory', directory));
    for (let i = 0; i < names.length; i += BATCH) {
      const paths = names
        .slice(i, i + BATCH)
        .map((name) => `${directory}/${name}`)
        .filter((each) => !mounts.has(each));
      for (const below of tally(await access.call(target, 'changeGroup', paths, gid))) await walk(below);
    }
    // The directory itself is changed last, so that OnRootMismatch does not mistake an interrupted walk for a finished one.
    tally(await access.call(target, 'changeDirectoryGroup', directory, gid));
  };
  await walk(bytesOf(root));
  if (failures > 0) warn('FailedApplyFSGroup', `fsGroup ${gid} was not applied to ${failures} files: ${firstFailure}`);
}
