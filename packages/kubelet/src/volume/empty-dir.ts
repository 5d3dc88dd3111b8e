/** The directory behind an emptyDir, ConfigMap, Secret, downward API or projected volume: on disk, or a tmpfs. */
import { chmodSync, existsSync, mkdirSync, readdirSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { parseQuantity, podLimits } from '@naru/api';
import { removeTree } from '@naru/node';
import type { DownwardFacts } from '../plan/downward-api.ts';
import type { VolumeAccess } from './access/volume-access.ts';
import { runMount } from './mount-command.ts';

/** Creates the directory, writable by any user, unless it exists. */
export function makeEmptyDir(directory: string): void {
  if (existsSync(directory)) return;
  mkdirSync(dirname(directory), { recursive: true, mode: 0o755 });
  mkdirSync(directory);
  chmodSync(directory, 0o777);
}

/** The size of a pod's tmpfs, as upstream: the least of `sizeLimit`, the pod's memory limit and the node's allocatable memory. */
export function tmpfsBytes({ pod, allocatable }: DownwardFacts, sizeLimit?: string | number): number | undefined {
  const limits = [sizeLimit, allocatable['memory']].map((each) => parseQuantity(each ?? 0));
  const sizes = [...limits, podLimits(pod.spec).get('memory')].map((each) => each?.value() ?? 0);
  const least = Math.min(...sizes.filter((each) => each > 0));
  return least === Infinity ? undefined : least;
}

/** Mounts a tmpfs on an existing directory, unless one is already mounted. */
export async function mountTmpfs(
  access: VolumeAccess,
  directory: string,
  { sizeBytes, isRunning }: { readonly sizeBytes: number | undefined; readonly isRunning: boolean },
): Promise<void> {
  if (statSync(directory).dev !== statSync(dirname(directory)).dev) return;
  if (readdirSync(directory).length > 0) {
    // The volume's files are on disk. Running containers have that directory mounted, and would miss updates if it were replaced.
    if (isRunning) return;
    await removeTree(directory);
    makeEmptyDir(directory);
  }
  const size = sizeBytes === undefined ? 'defaults' : `size=${sizeBytes}`;
  const mount = async (options: string): Promise<void> =>
    await runMount('-t', 'tmpfs', '-o', options, 'tmpfs', directory);
  // Kernels before 6.4 reject `noswap`, and so does a user namespace.
  await access.command(async () => await mount(`${size},noswap`).catch(async () => await mount(size)));
}
