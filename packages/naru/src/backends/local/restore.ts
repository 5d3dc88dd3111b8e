/** `naru restore` into a data directory. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { UsageError } from '@naru/component';
import { isArchive, readArchive } from '../../backups/backup-archive.ts';
import { planRestore, type RestorePlan } from '../../backups/restore-plan.ts';
import { RefusedError } from '../../base/errors.ts';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import { describeCluster, type Topology } from '../../spec/topology.ts';
import { claimDataDir } from '../../state/data-dir.ts';
import { forgetMachines, savedCluster, saveOptions } from '../../state/saved-options.ts';
import { memberDataDir, memberDataDirs } from '../../store/member-launch.ts';
import { KEPT, restoreMembers, type MemberPaths } from '../../store/restore-members.ts';
import { requireBackupFile, withTemporaryFile } from '../../store/take-backup.ts';
import { lockStopped } from '../../supervisor/data-dir-lock.ts';
import type { RestoreRequest } from '../backend.ts';

function pathsOf(member: ProcessSpec): MemberPaths {
  const current = memberDataDir(member.args);
  return { current, staging: `${current}.restoring`, staged: `${current}.restoring` };
}

interface Restore {
  readonly snapshot: string;
  /** The cluster before the restore. */
  readonly before: Topology;
  /** Undefined for a plain snapshot. */
  readonly plan: RestorePlan | undefined;
  readonly request: RestoreRequest;
}

async function install({ snapshot, before, plan, request }: Restore, context: CommandContext): Promise<void> {
  const { options } = plan ?? before;
  const { dataDir, etcd } = options;
  const keepsEtcd = etcd !== undefined && !request.toKvRaft;
  if (keepsEtcd && plan?.adoptsOptions !== true)
    throw new RefusedError(
      "this cluster uses an external etcd; restore it with etcd's `snapshot restore`, or pass --to-kv-raft to migrate to the built-in store",
    );
  // The restored store has members on this machine only.
  const topology = describeCluster({ ...options, machines: undefined, etcd: keepsEtcd ? etcd : undefined });
  const prepare = await claimDataDir(dataDir, 'cluster');
  const finish = async (): Promise<void> => {
    await plan?.install();
    await forgetMachines(dataDir);
    if (plan?.adoptsOptions === true || etcd !== undefined) await saveOptions(topology.options);
  };
  const retired = memberDataDirs(before.processes);
  const hadData = retired.some((each) => existsSync(each));
  if (keepsEtcd) {
    await prepare();
    await finish();
    context.print(
      `restored the keys and options, but not the objects in etcd (${etcd.servers.join(', ')}). If those are lost, ` +
        "pass the archive's snapshot.db to etcd's `snapshot restore`, or run this command again with --to-kv-raft.",
    );
  } else {
    const flags = [`--disable-auth=${request.disableAuth}`];
    await restoreMembers({ file: snapshot, topology, pathsOf, flags, retired, prepare, finish }, context);
    const kept = hadData ? `; the previous data is in ${join(dataDir, `kv-*.${KEPT}`)}` : '';
    context.print(`restored${kept}. Start the cluster with \`${commandLine('up', context)}\`.`);
    if (etcd !== undefined) context.print('The cluster now uses the built-in store. The data in etcd was not changed.');
  }
  for (const note of plan?.notes ?? []) context.remark(note);
  if ((before.options.machines?.others.length ?? 0) > 0)
    context.remark('This is now the only control-plane machine. Run `naru reset` on the others, and join them again.');
}

export async function restore(request: RestoreRequest, context: CommandContext): Promise<void> {
  const { file, replacesKeys } = request;
  const { dataDir } = context;
  const before = await savedCluster(dataDir);
  requireBackupFile(file);
  await using _lock = await lockStopped(dataDir);
  if (await isArchive(file))
    await withTemporaryFile(context, async (snapshot) => {
      const plan = await planRestore(await readArchive(file, snapshot), { dataDir, replacesKeys });
      await install({ snapshot, before, plan, request }, context);
    });
  else if (replacesKeys) throw new UsageError(`--replace-keys requires a full backup, and ${file} is not one`);
  else await install({ snapshot: file, before, plan: undefined, request }, context);
}
