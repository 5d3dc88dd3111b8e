/** Reads a repository, perhaps on a new machine: `naru backup --list` and `naru restore --from`. */
import { existsSync } from 'node:fs';
import { chmod, mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isLocalVolume, nodeOfVolume, volumeOnNode, type Node } from '@naru/api';
import { messageOf, UsageError } from '@naru/component';
import type { SnapshotContents } from '@naru/embedded/stored-data';
import { installVolume, runRestic, type Tools } from '@naru/node/backups';
import { RefusedError } from '../../base/errors.ts';
import { formatBytes, type CommandContext } from '../../base/terminal.ts';
import { localNodesOf } from '../../health/claims.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { isOwnAddress } from '../../machine/restored-cluster.ts';
import type { BackupOptions, RepositoryOptions } from '../../spec/options.ts';
import type { NodeRemoval } from '../../state/node-removals.ts';
import { createDiskVolumes } from '../../state/volume-directories.ts';
import { withTemporaryFile } from '../../store/take-backup.ts';
import { clusterIdOf, readKeys } from '../cluster-keys.ts';
import { localCalls, locateVolume, toolsOf, withProgress } from '../local-tools.ts';
import { answers } from '../pool-conflict.ts';
import { ARCHIVE_NAME, chooseBackup, formatCatalog, readCatalog, type Backup, type SavedVolume } from './catalog.ts';
import { openRepositories, type Repositories } from './repositories.ts';

export interface FetchedBackup {
  readonly target: RepositoryOptions;
  readonly archive: string;
  readonly backup: Backup;
  readonly repositories: Repositories;
}

type Named = Pick<BackupOptions, 'repository' | 'credentials'>;

/** The data directory may not exist yet, so restic's cache is in `dir`. @throws UsageError or RefusedError */
async function open(named: Named, { dir, before }: { dir: string; before: ControlPlane }, context: CommandContext) {
  const { repository, credentials } = { ...before.options.backups, ...named };
  if (repository === undefined) throw new UsageError('name the repository with --from');
  if (credentials === undefined)
    throw new UsageError("name the file with the repository's password with --backup-credentials");
  const target = { repository, credentials };
  return {
    target,
    repositories: await openRepositories(target, { ...toolsOf(before, context), cacheDir: join(dir, 'cache') }),
  };
}

export async function printCatalog(named: Named, before: ControlPlane, context: CommandContext): Promise<void> {
  await withTemporaryFile(context, async (file) => {
    const { cluster, tools } = (await open(named, { dir: dirname(file), before }, context)).repositories;
    for (const line of formatCatalog((await readCatalog(cluster, tools)).backups)) context.print(line);
  });
}

/** Downloads the archive into `dir`. @param before the data directory's cluster @throws RefusedError */
export async function fetchBackup(
  source: Named & { readonly at: string | undefined },
  { dir, before }: { readonly dir: string; readonly before: ControlPlane },
  context: CommandContext,
): Promise<FetchedBackup> {
  const { target, repositories } = await open(source, { dir, before }, context);
  const { cluster, tools } = repositories;
  const { backups } = await readCatalog(cluster, tools);
  const ownId = clusterIdOf(await readKeys(before.pki));
  const hasOwn = backups.some((each) => each.cluster === ownId);
  const isUsable = (each: Backup): boolean => each.isComplete && (!hasOwn || each.cluster === ownId);
  const backup = chooseBackup(backups, source.at, { isUsable, wanted: 'complete backup' });
  context.print(`restoring backup ${backup.id}, which ${backup.host} began at ${backup.started}`);
  const newest = backups.findLast((each) => each.cluster === backup.cluster) ?? backup;
  if (source.at === undefined && newest !== backup)
    context.remark(
      `Backup ${newest.id} of ${newest.started} is newer, but lacks some volumes; --at ${newest.id} chooses it.`,
    );
  await runRestic(cluster, ['restore', '--no-lock', `--target=${dir}`, backup.id], tools).catch((cause: unknown) => {
    throw new RefusedError(`failed to read backup ${backup.id}: ${messageOf(cause)}`, { cause });
  });
  return { target, archive: join(dir, ARCHIVE_NAME), backup, repositories };
}

const addressOf = (node: Node | undefined): string =>
  node?.status?.addresses?.find(({ type }) => type === 'InternalIP')?.address ?? '';

/** A machine that answers, if only with a refusal, still has its volumes, and they are newer than the backup. */
async function isGone(node: Node | undefined): Promise<boolean> {
  const [address, port] = [addressOf(node), node?.status?.daemonEndpoints?.kubeletEndpoint?.Port];
  return address === '' || !port || isOwnAddress(address) || !(await answers(address, port));
}

/** The other machines' nodes that have volumes and are gone. This machine's first node replaces them. @throws UsageError */
export async function findLostNodes(
  { volumes, nodes }: SnapshotContents,
  controlPlane: ControlPlane,
  { named, isCopy }: { readonly named: readonly string[] | undefined; readonly isCopy: boolean },
): Promise<readonly NodeRemoval[]> {
  const local = localNodesOf(controlPlane);
  const [replacement] = local.keys();
  const holders = volumes.filter(isLocalVolume).flatMap((volume) => nodeOfVolume(volume) ?? []);
  const others = [...new Set(holders)].filter((name) => !local.has(name));
  const unknown = named?.find((name) => !others.includes(name));
  if (unknown !== undefined)
    throw new UsageError(
      `--lost-nodes: ${unknown} is not one of the other nodes with volumes (${others.join(', ') || 'none'})`,
    );
  const removals = others.map(async (name) => {
    const node = nodes.find(({ metadata }) => metadata.name === name);
    const isLost = replacement !== undefined && (named?.includes(name) ?? (isCopy || (await isGone(node))));
    return isLost ? { name, address: addressOf(node), droppedAtMs: Date.now(), replacement } : [];
  });
  return (await Promise.all(removals)).flat();
}

/** The volumes as they are once the supervisor has removed the lost nodes. */
export function withReassignedVolumes(
  volumes: SnapshotContents['volumes'],
  lost: readonly NodeRemoval[],
): SnapshotContents['volumes'] {
  return volumes.map((volume) => {
    const replacement = lost.find(({ name }) => isLocalVolume(volume) && name === nodeOfVolume(volume))?.replacement;
    return replacement === undefined
      ? volume
      : { ...volume, spec: { ...volume.spec, nodeAffinity: volumeOnNode(replacement) } };
  });
}

async function restoreVolume(
  { claim, volume, snapshot }: SavedVolume,
  {
    controlPlane,
    repositories,
    node,
    tools,
  }: { controlPlane: ControlPlane; repositories: Repositories; node: string; tools: Tools },
): Promise<string> {
  const path = await locateVolume(controlPlane, node, volume);
  if (existsSync(path)) return `kept ${claim} as it is in ${path}; \`naru volume restore\` replaces it`;
  if (snapshot === undefined) {
    await mkdir(path);
    await chmod(path, 0o777);
    return `${claim} has opted out of backups, and starts empty on ${node}`;
  }
  await localCalls(controlPlane, node, tools).stage({ repository: repositories.volumes, volume, snapshot });
  await installVolume(path, tools);
  const flaw = snapshot.isConsistent ? '' : '; its copy is not consistent';
  return `restored ${claim} on ${node} (${formatBytes(snapshot.bytes)})${flaw}`;
}

/**
 * Restores the volumes that this machine's nodes lack. One that exists is newer than the backup, or the work of an interrupted restore.
 * @param volumes as they are once the lost nodes have been removed
 * @throws RefusedError
 */
export async function restoreSavedVolumes(
  { backup, repositories }: FetchedBackup,
  { controlPlane, volumes }: { readonly controlPlane: ControlPlane } & Pick<SnapshotContents, 'volumes'>,
  context: CommandContext,
): Promise<void> {
  const local = localNodesOf(controlPlane);
  const nodeOf = new Map(volumes.map((volume) => [volume.metadata.name, nodeOfVolume(volume)]));
  await createDiskVolumes(controlPlane.options);
  const own = { ...toolsOf(controlPlane, context), cacheDir: repositories.tools.cacheDir };
  for (const saved of backup.volumes) {
    const node = nodeOf.get(saved.volume) ?? '';
    if (!local.has(node)) continue;
    const tools = withProgress(own, saved.claim, context);
    const line = await restoreVolume(saved, { controlPlane, repositories, node, tools }).catch((cause: unknown) => {
      throw new RefusedError(
        `failed to restore ${saved.claim}: ${messageOf(cause)}\nRun the command again to continue.`,
        {
          cause,
        },
      );
    });
    context.print(line);
  }
}
