/** `naru restore` into a data directory. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { UsageError } from '@naru/component';
import { isArchive, readArchive, type Configuration } from '../../backups/backup-archive.ts';
import { readKeys } from '../../backups/cluster-keys.ts';
import { planRestore } from '../../backups/restore-plan.ts';
import { checkVolumeTargets, restoreVolumes } from '../../backups/volume-backup.ts';
import { RefusedError } from '../../base/errors.ts';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import {
  otherMachines,
  recordSupersession,
  refuseWhileServed,
} from '../../membership/control-plane/supersede-store.ts';
import { machinesToAsk, type StoreMark } from '../../spec/agreement.ts';
import type { Machine } from '../../spec/machines.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import { describeCluster, type Topology } from '../../spec/topology.ts';
import { readAgreement } from '../../state/agreement-file.ts';
import { claimDataDir } from '../../state/data-dir.ts';
import { forgetMachines, savedCluster, saveOptions } from '../../state/saved-options.ts';
import { memberDataDir, memberDataDirs } from '../../store/member-launch.ts';
import { KEPT, restoreMembers, type MemberPaths } from '../../store/restore-members.ts';
import { listNames } from '../../store/store-advice.ts';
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
  readonly backup: Configuration | undefined;
  readonly request: RestoreRequest;
}

/** The other machines of the store that is replaced. @throws RefusedError while one of them serves it */
async function formerMachines({ before, backup, request }: Restore): Promise<readonly Machine[]> {
  const { dataDir, machines } = before.options;
  // An earlier restore, perhaps an interrupted one, has forgotten the list.
  const known = machinesToAsk({ machines, record: await readAgreement(dataDir) });
  const former = otherMachines([...(backup?.machines ?? []), ...known]);
  const keys = [...(await readKeys(before.pki)), ...(backup?.keys ?? [])];
  const authorities = keys.filter(([name]) => name.endsWith('.crt')).map(([, pem]) => pem);
  if (!request.force) await refuseWhileServed(former, authorities);
  return former;
}

async function install(restoring: Restore, context: CommandContext): Promise<void> {
  const { snapshot, before, backup, request } = restoring;
  const plan = backup && (await planRestore(backup, { dataDir: context.dataDir, replacesKeys: request.replacesKeys }));
  const { options } = plan ?? before;
  const { dataDir, etcd } = options;
  const keepsEtcd = etcd !== undefined && !request.toKvRaft;
  if (keepsEtcd && plan?.adoptsOptions !== true)
    throw new RefusedError(
      "this cluster uses an external etcd; restore it with etcd's `snapshot restore`, or pass --to-kv-raft to migrate to the built-in store",
    );
  checkVolumeTargets(backup?.volumes ?? [], options);
  const former = await formerMachines(restoring);
  // The restored store has members on this machine only.
  const topology = describeCluster({ ...options, machines: undefined, etcd: keepsEtcd ? etcd : undefined });
  const prepare = await claimDataDir(dataDir, 'cluster');
  const finish = async (store?: StoreMark): Promise<void> => {
    await plan?.install();
    if (backup?.volumes !== undefined) await restoreVolumes(request.file, options, context);
    await recordSupersession(dataDir, store, former);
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
  if (former.length > 0)
    context.remark(
      `This is now the only control-plane machine. Unless it is a test copy, run \`naru reset\` on ${listNames(former.map(({ name }) => name))}, and join again.`,
    );
}

export async function restore(request: RestoreRequest, context: CommandContext): Promise<void> {
  const { file, replacesKeys } = request;
  const { dataDir } = context;
  const before = await savedCluster(dataDir);
  requireBackupFile(file);
  await using _lock = await lockStopped(dataDir);
  if (await isArchive(file))
    await withTemporaryFile(context, async (snapshot) => {
      await install({ snapshot, before, backup: await readArchive(file, snapshot), request }, context);
    });
  else if (replacesKeys) throw new UsageError(`--replace-keys requires a full backup, and ${file} is not one`);
  else await install({ snapshot: file, before, backup: undefined, request }, context);
}
