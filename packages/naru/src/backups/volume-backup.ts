/**
 * The volumes of the default StorageClass in a backup. The host's tar archives each one, because it keeps owners, hard links, holes
 * and extended attributes. A volume is named `node-N/NAME`, or `disk/NAME` if it is in --local-volume-dir.
 */
import { existsSync, globSync } from 'node:fs';
import { mkdir, rename } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { localVolumeDirectories } from '@naru/api';
import { syncDirectory, UsageError } from '@naru/component';
import { BULK_TIMEOUT_MS, ProgramError, removeTree, runProgram, streamProgram } from '@naru/node';
import { RefusedError } from '../base/errors.ts';
import type { CommandContext } from '../base/terminal.ts';
import type { ControlPlane } from '../machine/machine.ts';
import type { ClusterOptions } from '../spec/options.ts';
import { createDiskVolumes, diskVolumesOf, volumesIn } from '../state/volume-directories.ts';
import { readVolumes, type ArchivedVolume } from './backup-archive.ts';

const DISK = 'disk';
/** ACLs travel as extended attributes, which have numeric IDs. `--acls` would store user names, even with `--numeric-owner`. */
const TAR_FLAGS = ['--file=-', '--numeric-owner', '--xattrs', '--xattrs-include=*'];
const END_OF_ARCHIVE = Buffer.alloc(1024);

/** @param holder `node-N` or `disk` */
const directoryOf = (holder: string, options: ClusterOptions): string =>
  (holder === DISK ? diskVolumesOf(options) : undefined) ??
  join(options.dataDir, holder, localVolumeDirectories.inRootDir);

/** GNU tar exits with 1 if a file has changed, but other programs do so when they fail. Only a complete archive counts. */
async function* pack(path: string, { env, remark }: CommandContext): AsyncGenerator<Buffer> {
  let tail: Buffer = Buffer.alloc(0);
  let failure: ProgramError | undefined;
  try {
    for await (const chunk of streamProgram('tar', ['--create', '--sparse', ...TAR_FLAGS, `--directory=${path}`, '.'], {
      env,
    })) {
      tail = Buffer.concat([tail, chunk.subarray(-END_OF_ARCHIVE.length)]).subarray(-END_OF_ARCHIVE.length);
      yield chunk;
    }
  } catch (error) {
    if (!(error instanceof ProgramError)) throw error;
    failure = error;
  }
  if (!tail.equals(END_OF_ARCHIVE) || (failure !== undefined && failure.code !== 1))
    throw new RefusedError(
      `failed to read the volume ${path} with GNU tar: ${failure?.reason ?? 'its output is incomplete'}`,
      { cause: failure },
    );
  if (failure !== undefined)
    remark(`warning: ${path} changed while it was read; for a consistent copy, stop its pods first`);
}

/** This machine's volumes. Each is read only when its data is iterated. @throws UsageError or RefusedError */
export function findVolumes({ options, place }: ControlPlane, context: CommandContext): readonly ArchivedVolume[] {
  if (place.whyNoVolumeBackup !== undefined) throw new UsageError(`--volumes: ${place.whyNoVolumeBackup}`);
  const disk = diskVolumesOf(options);
  if (disk !== undefined && !existsSync(disk)) throw new RefusedError(`${disk} does not exist; mount its disk`);
  const holders = [...globSync('node-+([0-9])', { cwd: options.dataDir }), ...(disk === undefined ? [] : [DISK])];
  return holders.flatMap((holder) => {
    const dir = directoryOf(holder, options);
    return volumesIn(dir).map((name) => ({ name: `${holder}/${name}`, data: pack(join(dir, name), context) }));
  });
}

/**
 * Call it before the restore changes anything.
 * @param needsDisk whether --local-volume-dir must exist even if the backup has no volumes for it
 * @throws RefusedError if the volumes of a second disk would have no place
 */
export function checkVolumeTargets(
  names: readonly string[],
  { localVolumeDir }: ClusterOptions,
  { needsDisk = false } = {},
): void {
  const hasDiskVolumes = names.some((name) => dirname(name) === DISK);
  if (hasDiskVolumes && localVolumeDir === undefined)
    throw new RefusedError('the backup has volumes of a second disk; first start the cluster with --local-volume-dir');
  if ((hasDiskVolumes || needsDisk) && localVolumeDir !== undefined && !existsSync(localVolumeDir))
    throw new RefusedError(
      `the cluster keeps its volumes in ${localVolumeDir}; mount that disk, or create the directory`,
    );
}

/** A volume gets its name only once it is complete. */
async function unpack(data: AsyncIterable<Buffer>, path: string): Promise<void> {
  const staging = join(dirname(path), `.restoring-${basename(path)}`);
  await removeTree(staging);
  await mkdir(staging, { recursive: true, mode: 0o700 });
  const args = ['--extract', '--preserve-permissions', ...TAR_FLAGS, `--directory=${staging}`];
  await runProgram('tar', args, { input: Readable.from(data), timeoutMs: BULK_TIMEOUT_MS });
  await runProgram('sync', ['--file-system', staging], { timeoutMs: BULK_TIMEOUT_MS });
  await rename(staging, path);
  await syncDirectory(dirname(path));
}

/** Restores the volumes that this machine lacks. One that exists is newer than the backup, and is never overwritten. */
export async function restoreVolumes(
  file: string,
  { options, place }: ControlPlane,
  context: CommandContext,
): Promise<void> {
  if (place.whyNoVolumeBackup !== undefined)
    return context.remark(`warning: the volumes were not restored: ${place.whyNoVolumeBackup}`);
  for await (const { name, data } of readVolumes(file)) {
    const [holder, volume] = [dirname(name), basename(name)];
    const path = join(directoryOf(holder, options), volume);
    const existing = [path, join(directoryOf(DISK, options), volume)].find((each) => existsSync(each));
    if (existing !== undefined) {
      context.print(`kept the volume ${existing}; to get the backup's, rename it to ${volume}.old and restore again`);
      continue;
    }
    if (holder === DISK) await createDiskVolumes(options);
    await unpack(data, path);
    context.print(`restored the volume ${path}`);
  }
}
