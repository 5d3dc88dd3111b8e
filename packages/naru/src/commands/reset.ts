import { lstat, realpath, rmdir } from 'node:fs/promises';
import { UsageError } from '@naru/component';
import { lastGoodOptions } from '../cluster-file.ts';
import { emptyDataDir, readOwnership } from '../data-dir.ts';
import { RefusedError } from '../errors.ts';
import { refuseCompose } from '../find-cluster.ts';
import { removeFromHostRuntime } from '../host-runtime/node-resources.ts';
import { findClusterProcesses, isInNamespaces } from '../rootless/namespace-processes.ts';
import { resetInUserNamespace } from '../rootless/rootlesskit.ts';
import { dataDirFlag, parseWords, type Command, type CommandContext } from './command.ts';
import { findInstallation, stopAll } from './control.ts';

const LISTED_MAX = 20;

/** Removes the empty data directory, unless it is a symbolic link, a mount point or the working directory. */
async function removeIfUnused(dataDir: string, cwd: string): Promise<boolean> {
  if ((await lstat(dataDir)).isSymbolicLink() || (await realpath(dataDir)) === (await realpath(cwd))) return false;
  return await rmdir(dataDir).then(
    () => true,
    () => false,
  );
}

async function reset(dataDir: string, context: CommandContext): Promise<void> {
  const ownership = await readOwnership(dataDir);
  if (ownership === undefined) return context.print(`nothing to delete: no cluster found in ${dataDir}`);
  // In a user namespace, this command only deletes: the one that started it has stopped the cluster.
  if (!isInNamespaces(context.env)) await stopAll(dataDir, context);
  const { etcd, rootless } = (await lastGoodOptions(dataDir)) ?? {};
  if (rootless === undefined) {
    const installation = await findInstallation(dataDir, context);
    await installation?.release();
    for (const error of await removeFromHostRuntime(installation, context)) context.remark(error);
  } else if (process.getuid?.() !== 0) return await resetInUserNamespace(dataDir, context);
  else if (!isInNamespaces(context.env) && (await findClusterProcesses(dataDir)).length > 0)
    throw new Error('the cluster is still running');
  const left = await emptyDataDir(dataDir, ownership);
  if (left.length > 0) {
    context.print(`deleted naru's files in ${dataDir}; kept these, which naru did not create:`);
    for (const path of left.slice(0, LISTED_MAX)) context.print(`  ${path}`);
    if (left.length > LISTED_MAX) context.print(`  and ${left.length - LISTED_MAX} more`);
  } else if (await removeIfUnused(dataDir, context.cwd)) context.print(`deleted ${dataDir}`);
  else context.print(`deleted everything in ${dataDir}; kept the empty directory`);
  if (etcd !== undefined) context.print(`the cluster's objects remain in etcd (${etcd.servers.join(', ')})`);
}

export const resetCommand: Command = {
  summary: 'Stop a cluster or a joined node, and delete its data',
  details: `Deletes the store's data, certificates, logs, images and local volumes without asking for confirmation.
Files in the data directory that naru did not create are kept, and so are objects in an external etcd
and the images in a runtime of the host.`,
  usage: 'naru reset [flags]',
  flags: dataDirFlag,
  async run(context) {
    const { dataDir } = parseWords(context, 0, this.usage);
    await refuseCompose(dataDir, 'run `docker compose down --volumes`');
    await reset(dataDir, context).catch((cause: Error) => {
      if (cause instanceof UsageError) throw cause;
      throw new RefusedError(
        `reset is incomplete: ${cause.message.trim()}\nFix the cause and run \`naru reset\` again.`,
        { cause },
      );
    });
    return 0;
  },
};
