import { dirname, join, relative } from 'node:path';
import { shellWord, UsageError } from '@naru/component';
import { listBackups } from '../../backups/rotate-backups.ts';
import { SERVER_DATA_DIR } from '../../base/default-data-dir.ts';
import { describeFailure, RefusedError } from '../../base/errors.ts';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import { findUnit } from '../../host/systemd/installed-unit.ts';
import type { Machine } from '../../machine/machine.ts';
import { lastGoodMachine } from '../../machine/saved-machine.ts';
import { backupSettings, type BackupOptions } from '../../spec/options.ts';
import {
  emptyDataDir,
  hasKeptVolumes,
  kindOf,
  readOwnership,
  removeGitignore,
  removeIfUnused,
  type Remains,
} from '../../state/data-dir.ts';
import { diskVolumesOf, volumesIn } from '../../state/volume-directories.ts';
import { lockStopped } from '../../supervisor/data-dir-lock.ts';
import { endDeletedCluster } from '../../supervisor/deleted-data-dir.ts';
import type { ResetRequest } from '../backend.ts';
import { undoMerges } from '../operations/merge-kubeconfig.ts';
import { findClusterProcesses, isInNamespaces } from '../rootless/namespace-processes.ts';
import { resetInUserNamespace } from '../rootless/rootlesskit.ts';
import { stopMachine, stopUnit } from './down.ts';
import { leaveControlPlane } from './leave-control-plane.ts';

const LISTED_MAX = 20;
const POD_GRACE_MS = 2000;

/** Without its data, a unit is skipped at boot, so a failure to remove it does not fail the reset. */
async function removeUnit({ dataDir, env, print, remark }: CommandContext): Promise<void> {
  const unit = await findUnit(dataDir, env);
  await unit?.remove().then(
    () => print(`removed ${unit.file}`),
    (error: Error) => remark(`warning: ${error.message}`),
  );
}

/** The scheduled backups in the default directory and in --backup-dir. */
async function findBackups(
  dataDir: string,
  backups: BackupOptions | undefined,
): Promise<readonly { readonly dir: string; readonly names: readonly string[] }[]> {
  const dirs = new Set([backupSettings({ dataDir }).dir, backupSettings({ dataDir, backups }).dir]);
  const found = await Promise.all(Array.from(dirs, async (dir) => ({ dir, names: await listBackups(dir) })));
  return found.filter(({ names }) => names.length > 0);
}

async function releaseHost({ nodes, processes }: Machine, context: CommandContext): Promise<void> {
  const host = nodes.openHost(context);
  await host.release();
  for (const error of (await host.removePods?.(processes)) ?? []) context.remark(error);
}

/** Removes the data directory if nothing is left in it, and reports what is. */
async function finish(
  { volumes, others }: Remains,
  backups: BackupOptions | undefined,
  context: CommandContext,
): Promise<void> {
  const { dataDir, print } = context;
  const kept = await findBackups(dataDir, backups);
  const left = others.filter((path) => !kept.some(({ dir }) => path.startsWith(`${relative(dataDir, dir)}/`)));
  await removeGitignore(dataDir);
  if (left.length > 0) {
    print(`deleted naru's files in ${dataDir}; kept these, which naru did not create:`);
    for (const path of left.slice(0, LISTED_MAX)) print(`  ${path}`);
    if (left.length > LISTED_MAX) print(`  and ${left.length - LISTED_MAX} more`);
  } else if (others.length + volumes.length > 0) print(`deleted the cluster in ${dataDir}`);
  else print(await removeIfUnused(dataDir, context.cwd));
  for (const { dir, names } of kept)
    print(
      `kept the backups in ${dir}; they contain the cluster's keys and Secrets. To restore the latest:\n` +
        `  ${commandLine(`restore ${shellWord(join(dir, names.at(-1) ?? ''))}`, context)}`,
    );
  if (volumes.length === 0) return;
  print('kept these volumes, which a restored or rejoined cluster uses again:');
  for (const path of volumes) print(`  ${join(dataDir, path)}`);
  print(`To delete them: ${commandLine('reset --volumes', context)}`);
}

/** For a directory whose cluster has been deleted, or that never had one. */
async function resetRemains(request: ResetRequest, context: CommandContext): Promise<void> {
  const { dataDir, env } = context;
  await stopUnit(context);
  await removeUnit(context);
  if (!(await hasKeptVolumes(dataDir))) {
    context.print(`nothing to delete: no cluster found in ${dataDir}`);
    if (dataDir !== SERVER_DATA_DIR && kindOf(SERVER_DATA_DIR) !== undefined)
      context.remark(`The cluster in ${SERVER_DATA_DIR} is deleted only if --data-dir names it.`);
    return;
  }
  await using _lock = isInNamespaces(env) ? undefined : await lockStopped(dataDir);
  const remains = await emptyDataDir(dataDir, undefined, request).catch(async (error: NodeJS.ErrnoException) => {
    // The containers of rootless nodes write files as the user's subordinate IDs.
    if (!['EACCES', 'EPERM'].includes(error.code ?? '') || process.getuid?.() === 0) throw error;
    return await resetInUserNamespace(request, context);
  });
  if (remains !== undefined) await finish(remains, undefined, context);
}

async function deleteMachine(request: ResetRequest, context: CommandContext): Promise<void> {
  const { dataDir, print } = context;
  await endDeletedCluster(dataDir);
  const ownership = await readOwnership(dataDir);
  if (ownership === undefined) return await resetRemains(request, context);
  await leaveControlPlane(dataDir, context);
  // In a user namespace, this command only deletes: the one that started it has stopped the cluster, and holds the lock.
  const isInner = isInNamespaces(context.env);
  if (!isInner) {
    for (const error of (await stopMachine(POD_GRACE_MS, { ...context, print: () => undefined })) ?? [])
      context.remark(error);
    await removeUnit(context);
    await undoMerges(context);
  }
  await using _lock = isInner ? undefined : await lockStopped(dataDir);
  const machine = await lastGoodMachine(dataDir);
  const { etcd, backups } = machine?.hasControlPlane === true ? machine.options : {};
  if (machine?.place.namespaces === undefined) await (machine && releaseHost(machine, context));
  else if (process.getuid?.() !== 0) return await resetInUserNamespace(request, context);
  else if (!isInner && (await findClusterProcesses(dataDir)).length > 0)
    throw new Error('the cluster is still running');
  const disk = diskVolumesOf(machine?.options ?? {});
  await finish(await emptyDataDir(dataDir, ownership, request), backups, context);
  const onDisk = volumesIn(disk);
  if (disk !== undefined && onDisk.length > 0) {
    print(`kept the volumes in ${disk}, which other clusters may share; delete them yourself if you do not need them:`);
    for (const name of onDisk) print(`  ${name}`);
    print(`A machine that joins again finds them with --local-volume-dir ${shellWord(dirname(disk))}.`);
  }
  if (etcd !== undefined) print(`the cluster's objects remain in etcd (${etcd.servers.join(', ')})`);
}

export async function reset(request: ResetRequest, context: CommandContext): Promise<void> {
  await deleteMachine(request, context).catch((cause: Error) => {
    if (cause instanceof UsageError) throw cause;
    throw new RefusedError(
      `reset is incomplete: ${describeFailure(cause).trim()}\nFix the cause and run the command again.`,
      { cause },
    );
  });
}
