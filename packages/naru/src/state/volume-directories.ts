/** The directories in which this machine's kubelets keep the volumes of the default StorageClass. */
import { existsSync, globSync, statSync } from 'node:fs';
import { mkdir, rename, rmdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { localVolumeDirectories } from '@naru/api';
import { invalidArgument, messageOf, shellWord } from '@naru/component';
import { RefusedError } from '../base/errors.ts';
import { entryOf, VOLUME_NAME } from '../spec/data-dir-layout.ts';
import type { NodeOptions } from '../spec/options.ts';

type Options = Pick<NodeOptions, 'localVolumeDir'>;

/** naru's own directory in --local-volume-dir. */
export const diskVolumesOf = ({ localVolumeDir }: Options): string | undefined =>
  localVolumeDir && join(localVolumeDir, localVolumeDirectories.onDisk);

/** The names of the volumes in a directory, which need not exist. */
export function volumesIn(dir: string | undefined): readonly string[] {
  if (dir === undefined) return [];
  const isVolume = (name: string): boolean =>
    entryOf({ [VOLUME_NAME]: 'volume' }, name) !== undefined &&
    statSync(join(dir, name), { throwIfNoEntry: false })?.isDirectory() === true;
  return globSync('*', { cwd: dir }).filter(isVolume).toSorted();
}

/**
 * A worker's kubelet has the directory `node`, and a control-plane machine's `node-1`. This moves the volumes that a machine has kept
 * from its other role into the directory of its current one.
 */
export async function adoptVolumes(dataDir: string, root: 'node' | 'node-1'): Promise<void> {
  const volumesOf = (name: string): string => join(dataDir, name, localVolumeDirectories.inRootDir);
  const [from, to] = [volumesOf(root === 'node' ? 'node-1' : 'node'), volumesOf(root)];
  const names = volumesIn(from).filter((name) => !existsSync(join(to, name)));
  if (names.length === 0) return;
  await mkdir(to, { recursive: true, mode: 0o700 });
  for (const name of names) await rename(join(from, name), join(to, name));
  for (const dir of [from, dirname(from)]) await rmdir(dir).catch(() => undefined);
}

/** Other users of the host must not reach the volumes, which are open to any user ID. @throws UsageError */
export async function createDiskVolumes(options: Options): Promise<void> {
  const dir = diskVolumesOf(options);
  if (dir === undefined || existsSync(dir)) return;
  await mkdir(dir, { mode: 0o700 }).catch((error: unknown) => {
    throw invalidArgument('local-volume-dir', options.localVolumeDir ?? '', messageOf(error));
  });
}

/**
 * Prepares a changed --local-volume-dir. An unchanged one is left alone, because its disk may not be mounted yet.
 * @throws RefusedError if the kubelets would no longer find a volume
 */
export async function changeDiskVolumes(before: Options = {}, now: Options): Promise<void> {
  const [from, to] = [diskVolumesOf(before), diskVolumesOf(now)];
  if (from === to) return;
  await createDiskVolumes(now);
  const lost = volumesIn(from).filter((name) => to === undefined || !existsSync(join(to, name)));
  if (lost.length > 0)
    throw new RefusedError(
      `--local-volume-dir: ${from} still has volumes, such as ${lost[0]}. First move them ` +
        (to === undefined
          ? `to ${localVolumeDirectories.inRootDir} in their node's directory`
          : `with: mv ${shellWord(from ?? '')}/pvc-* ${shellWord(to)}`),
    );
}
