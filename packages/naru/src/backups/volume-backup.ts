/**
 * The volumes of the default StorageClass in a backup. The host's tar archives each one, because it keeps owners, hard links, holes
 * and extended attributes. A volume is named `node-N/NAME`, or `disk/NAME` if it is in --local-volume-dir.
 */
import { existsSync, globSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { localVolumeDirectories } from '@naru/api';
import type { Client } from '@naru/client';
import { UsageError } from '@naru/component';
import type { SnapshotContents } from '@naru/embedded/stored-data';
import { BULK_TIMEOUT_MS, ProgramError, runProgram, streamProgram } from '@naru/node';
import { emptyStaging, installVolume, watchChanges, type Tools } from '@naru/node/backups';
import { RefusedError } from '../base/errors.ts';
import type { CommandContext } from '../base/terminal.ts';
import { boundClaims, localNodesOf } from '../health/claims.ts';
import type { ControlPlane } from '../machine/machine.ts';
import type { ClusterOptions } from '../spec/options.ts';
import { adminClient } from '../state/admin-client.ts';
import { createDiskVolumes, diskVolumesOf, volumesIn } from '../state/volume-directories.ts';
import { readVolumes, type ArchivedVolume } from './backup-archive.ts';
import { toolsOf } from './local-tools.ts';
import { NodeSession } from './node-session.ts';
import {
  CHANGED,
  describeConsistency,
  groupByPods,
  VolumeHold,
  volumeNameOf,
  withAnnotations,
  type AnnotatedClaim,
} from './volume-hold.ts';

const DISK = 'disk';
/** ACLs travel as extended attributes, which have numeric IDs. `--acls` would store user names, even with `--numeric-owner`. */
const TAR_FLAGS = ['--file=-', '--numeric-owner', '--xattrs', '--xattrs-include=*'];
const END_OF_ARCHIVE = Buffer.alloc(1024);
/** How much longer it takes to checksum, verify and write a volume than to read it. */
const ARCHIVE_SLOWDOWN = 3;

/** @param holder `node-N` or `disk` */
const directoryOf = (holder: string, options: ClusterOptions): string =>
  (holder === DISK ? diskVolumesOf(options) : undefined) ??
  join(options.dataDir, holder, localVolumeDirectories.inRootDir);

/** GNU tar exits with 1 if a file has changed, but other programs do so when they fail. Only a complete archive counts. */
async function* pack(path: string, { launcher = [] }: Tools, { env }: CommandContext): AsyncGenerator<Buffer> {
  const [program, ...args] = [...launcher, 'tar', '--create', '--sparse', ...TAR_FLAGS, `--directory=${path}`, '.'];
  let tail: Buffer = Buffer.alloc(0);
  let failure: ProgramError | undefined;
  try {
    for await (const chunk of streamProgram(program, args, { env })) {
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
}

interface FoundVolume {
  readonly name: string;
  readonly path: string;
}

/** This machine's volumes. @throws UsageError or RefusedError */
export function findVolumes({ options, place }: ControlPlane): readonly FoundVolume[] {
  if (place.whyNoVolumeBackup !== undefined) throw new UsageError(`--volumes: ${place.whyNoVolumeBackup}`);
  const disk = diskVolumesOf(options);
  if (disk !== undefined && !existsSync(disk)) throw new RefusedError(`${disk} does not exist; mount its disk`);
  const holders = [...globSync('node-+([0-9])', { cwd: options.dataDir }), ...(disk === undefined ? [] : [DISK])];
  return holders.flatMap((holder) => {
    const dir = directoryOf(holder, options);
    return volumesIn(dir).map((name) => ({ name: `${holder}/${name}`, path: join(dir, name) }));
  });
}

/** tar has no short last pass, so pods are paused only if a trial shows that the whole copy is short. The trial also fills the cache. */
async function expectedMs(
  paths: readonly string[],
  limitMs: number,
  tools: Tools,
  context: CommandContext,
): Promise<number> {
  const startMs = performance.now();
  const estimate = (): number => (performance.now() - startMs) * ARCHIVE_SLOWDOWN;
  for (const path of paths) for await (const _ of pack(path, tools, context)) if (estimate() > limitMs) return Infinity;
  return estimate();
}

async function* packGroup(
  volumes: readonly FoundVolume[],
  hold: VolumeHold | undefined,
  tools: Tools,
  context: CommandContext,
): AsyncGenerator<ArchivedVolume> {
  const paths = volumes.map(({ path }) => path);
  const isPaused =
    hold?.needsPause === true && (await hold.pause(await expectedMs(paths, hold.limitMs, tools, context)));
  const watched = await watchChanges(paths, { isPaused }, tools);
  for (const { name, path } of volumes) yield { name, data: pack(path, tools, context) };
  const hasChanged = await watched();
  const consistency = (await hold?.end(hasChanged)) ?? (hasChanged ? { problem: CHANGED } : {});
  const facts = describeConsistency(consistency).join(', ');
  if (facts !== '')
    context.remark(`${consistency.problem === undefined ? '' : 'warning: '}${paths.join(', ')}: ${facts}`);
}

/** Undefined if the kubelet is down. Changes to the files are then still noticed. */
async function holdPods(
  client: Client,
  group: readonly AnnotatedClaim[],
  tools: Tools,
  sessions: AsyncDisposableStack,
): Promise<VolumeHold | undefined> {
  const session = sessions.use(await NodeSession.open(client, group[0]?.node ?? '', tools).catch(() => undefined));
  return await (session &&
    VolumeHold.begin(session, group).catch((cause: Error) => {
      throw new RefusedError(`${group.map(({ name }) => name).join(', ')}: ${cause.message}`, { cause });
    }));
}

/** Reads the volumes, and holds their pods meanwhile. The data of each can be read only until the next is requested. */
export async function* packVolumes(
  found: readonly FoundVolume[],
  { controlPlane, contents }: { controlPlane: ControlPlane; contents: Pick<SnapshotContents, 'volumes'> },
  context: CommandContext,
): AsyncGenerator<ArchivedVolume> {
  const { options, server } = controlPlane;
  const tools = toolsOf(controlPlane, context);
  const left = Map.groupBy(found, ({ name }) => basename(name));
  const local = localNodesOf(controlPlane);
  const claims = boundClaims(contents.volumes).filter(
    (each) => left.has(volumeNameOf(each)) && local.has(each.node ?? ''),
  );
  await using client =
    claims.length === 0 ? undefined : await adminClient(options.dataDir, server).catch(() => undefined);
  if (client !== undefined) {
    const findGroups = async () => await groupByPods(client, await withAnnotations(client, claims));
    // A stopped cluster has no API, and no pods to hold.
    for (const group of await findGroups().catch(() => [])) {
      await using sessions = new AsyncDisposableStack();
      const volumes = group.flatMap((each) => left.get(volumeNameOf(each)) ?? []);
      yield* packGroup(volumes, await holdPods(client, group, tools, sessions), tools, context);
      for (const each of group) left.delete(volumeNameOf(each));
    }
  }
  for (const volumes of left.values()) yield* packGroup(volumes, undefined, tools, context);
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
async function unpack(data: AsyncIterable<Buffer>, path: string, tools: Tools): Promise<void> {
  const target = join(await emptyStaging(path, tools), basename(path));
  await mkdir(target, { mode: 0o700 });
  const words = ['tar', '--extract', '--preserve-permissions', ...TAR_FLAGS, `--directory=${target}`];
  const [program = '', ...args] = [...(tools.launcher ?? []), ...words];
  await runProgram(program, args, { input: Readable.from(data), timeoutMs: BULK_TIMEOUT_MS });
  await runProgram('sync', ['--file-system', dirname(target)], { timeoutMs: BULK_TIMEOUT_MS });
  await installVolume(path, tools);
}

/** Restores the volumes that this machine lacks. One that exists is newer than the backup, and is never overwritten. */
export async function restoreVolumes(file: string, controlPlane: ControlPlane, context: CommandContext): Promise<void> {
  const { options, place } = controlPlane;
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
    await unpack(data, path, toolsOf(controlPlane, context));
    context.print(`restored the volume ${path}`);
  }
}
