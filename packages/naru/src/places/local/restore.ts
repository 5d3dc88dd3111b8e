/** `naru restore` into a data directory. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { UsageError } from '@naru/component';
import type { SnapshotContents } from '@naru/embedded/stored-data';
import { isArchive, readArchive, type Configuration } from '../../backups/backup-archive.ts';
import { readKeys } from '../../backups/cluster-keys.ts';
import { isPoolInUse } from '../../backups/pool-conflict.ts';
import {
  fetchBackup,
  findLostNodes,
  restoreSavedVolumes,
  withReassignedVolumes,
  type FetchedBackup,
} from '../../backups/repository/restore-cluster.ts';
import { parseCluster, planRestore, type RestorePlan } from '../../backups/restore-plan.ts';
import { inspectSnapshot } from '../../backups/snapshot-contents.ts';
import { checkVolumeTargets, restoreVolumes } from '../../backups/volume-backup.ts';
import { RefusedError } from '../../base/errors.ts';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import { claimsWithoutData, describeLostClaims } from '../../health/claims.ts';
import { reconfigure } from '../../machine/describe-machine.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { savedCluster, saveMachine } from '../../machine/saved-machine.ts';
import {
  otherMachines,
  recordSupersession,
  refuseWhileServed,
} from '../../membership/control-plane/supersede-store.ts';
import { machinesToAsk, type StoreMark } from '../../spec/agreement.ts';
import type { ListedMachine } from '../../spec/machines.ts';
import type { BackupOptions } from '../../spec/options.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import { readAgreement } from '../../state/agreement-file.ts';
import { claimDataDir } from '../../state/data-dir.ts';
import { forgetMachines } from '../../state/machine-list-file.ts';
import { readNodeRemovals, saveNodeRemovals } from '../../state/node-removals.ts';
import { createDiskVolumes } from '../../state/volume-directories.ts';
import { memberDataDir, memberDataDirs } from '../../store/member-launch.ts';
import { restoreMembers, type MemberPaths } from '../../store/restore-members.ts';
import { listNames } from '../../store/store-advice.ts';
import { requireBackupFile, withTemporaryFile } from '../../store/take-backup.ts';
import { lockStopped } from '../../supervisor/data-dir-lock.ts';
import { START_TIMEOUT_MS, type RestoreRequest } from '../backend.ts';
import { enableUnit } from './enable-unit.ts';
import { up } from './up.ts';

function pathsOf(member: ProcessSpec): MemberPaths {
  const current = memberDataDir(member.args);
  return { current, staging: `${current}.restoring`, staged: `${current}.restoring` };
}

interface Restore {
  readonly snapshot: string;
  /** The cluster before the restore. */
  readonly before: ControlPlane;
  /** Undefined for a plain snapshot. */
  readonly backup: Configuration | undefined;
  readonly request: RestoreRequest;
  /** The file of the backup, or where in a repository it is. */
  readonly origin: string | FetchedBackup;
}

/** The other machines of the store that is replaced. @throws RefusedError while one of them serves it */
async function formerMachines({ before, backup, request }: Restore): Promise<readonly ListedMachine[]> {
  const { dataDir, machines } = before.options;
  // An earlier restore, perhaps an interrupted one, has forgotten the list.
  const known = machinesToAsk({ machines, record: await readAgreement(dataDir) });
  const former = otherMachines([...(backup?.machines ?? []), ...known]);
  const keys = [...(await readKeys(before.pki)), ...(backup?.keys ?? [])];
  const authorities = keys.filter(([name]) => name.endsWith('.crt')).map(([, pem]) => pem);
  if (!request.force) await refuseWhileServed(former, authorities);
  return former;
}

/** A copy at another address must leave the pool to the original. With --force, the original may run at any time. */
async function mustLeavePool(
  plan: RestorePlan | undefined,
  { services }: SnapshotContents,
  { force }: RestoreRequest,
): Promise<boolean> {
  const pool = plan?.controlPlane.options.loadBalancerPool;
  return pool !== undefined && plan?.formerAddress !== undefined && (force || (await isPoolInUse(pool, services)));
}

function describeClaims({ volumes }: Pick<SnapshotContents, 'volumes'>, controlPlane: ControlPlane): readonly string[] {
  const { lost, elsewhere } = claimsWithoutData(volumes, controlPlane);
  return [
    ...describeLostClaims(lost),
    ...(elsewhere.length === 0 ? [] : ['these claims have their data only on nodes that are not on this machine:']),
    ...elsewhere.map(({ name, node }) => `  ${name} (on ${node})`),
  ];
}

/** The machine whose name this one has taken over cannot join it. */
function describeFormer(former: readonly ListedMachine[], { nodes }: ControlPlane): readonly string[] {
  const [replaced = [], others = []] = [true, false].map((isSame) =>
    former.filter(({ name }) => (name === nodes.identity?.name) === isSame),
  );
  const names = listNames(others.map(({ name, address }) => `${name} (${address})`));
  return [
    ...replaced.map(
      ({ address }) => `This machine replaces the one at ${address}. Unless it is a test copy, keep that one stopped.`,
    ),
    ...(others.length === 0
      ? []
      : [
          `This is now the only control-plane machine. Unless it is a test copy, join ${names} again, with a new token from \`naru token create --control-plane\`.`,
        ]),
  ];
}

/** Only a repository has the volumes of other machines. */
async function lostNodes(
  { snapshot, backup, request }: Restore,
  controlPlane: ControlPlane,
  plan: RestorePlan | undefined,
  context: CommandContext,
): ReturnType<typeof findLostNodes> {
  const { source, force } = request;
  if (typeof source === 'string') return [];
  const contents = await inspectSnapshot(snapshot, parseCluster(backup?.options, context.dataDir), backup?.files);
  const isCopy = force && plan?.formerAddress !== undefined;
  const lost = await findLostNodes(contents, controlPlane, { named: source.lostNodes, isCopy });
  for (const { name, replacement } of lost)
    context.print(`node ${name} counts as lost, so its volumes come back on ${replacement}`);
  return lost;
}

/** The backup options of a cluster that adopts the backup's. A forced restore may be a rehearsal, whose backups must not become the original's newest. */
function adoptBackups({ request, origin }: Restore, saved: BackupOptions | undefined) {
  const backups = typeof origin === 'string' ? saved : { ...saved, ...origin.target };
  const { repository, credentials } = backups ?? {};
  if (repository === undefined) return { backups, notes: [] };
  if (!request.force)
    return {
      backups,
      notes: [`Scheduled backups will be sent to ${repository}, with the credentials in ${credentials}.`],
    };
  return {
    backups: { ...backups, repository: undefined, credentials: undefined },
    notes: [
      `This copy sends no backups to ${repository}. If it replaces the original, pass --backup-to and --backup-credentials to \`naru up\`.`,
    ],
  };
}

/** @returns whether the cluster has lost its pool, which the user can give back only before its first start */
async function install(restoring: Restore, context: CommandContext): Promise<boolean> {
  const { snapshot, before, backup, request, origin } = restoring;
  const plan = backup && (await planRestore(backup, { dataDir: context.dataDir, replacesKeys: request.replacesKeys }));
  const planned = plan?.controlPlane ?? before;
  const { options } = planned;
  const { dataDir, etcd, loadBalancerPool } = options;
  const keepsEtcd = etcd !== undefined && !request.toKvRaft;
  const adoptsOptions = plan?.adoptsOptions === true;
  if (keepsEtcd && !adoptsOptions)
    throw new RefusedError(
      "this cluster uses an external etcd; restore it with etcd's `snapshot restore`, or pass --to-kv-raft to migrate to the built-in store",
    );
  checkVolumeTargets(backup?.volumes ?? [], options, { needsDisk: adoptsOptions });
  const former = await formerMachines(restoring);
  const { backups, notes: ofBackups } = adoptsOptions
    ? adoptBackups(restoring, options.backups)
    : { backups: options.backups, notes: [] };
  // The restored store has members on this machine only.
  const controlPlane = reconfigure(planned, { machines: undefined, etcd: keepsEtcd ? etcd : undefined, backups });
  const lost = await lostNodes(restoring, controlPlane, plan, context);
  const prepare = await claimDataDir(dataDir, 'cluster');
  const notes = [...(plan?.notes ?? []), ...ofBackups];
  let leavesPool = false;
  const finish = async (store?: StoreMark): Promise<void> => {
    await plan?.install();
    if (adoptsOptions) await createDiskVolumes(options);
    await controlPlane.nodes.openHost(context).adoptVolumes?.();
    const contents = await inspectSnapshot(snapshot, controlPlane);
    const volumes = withReassignedVolumes(contents.volumes, lost);
    if (typeof origin !== 'string') await restoreSavedVolumes(origin, { controlPlane, volumes }, context);
    else if (backup?.volumes !== undefined) await restoreVolumes(origin, controlPlane, context);
    const dropped = (await readNodeRemovals(dataDir)).filter(({ replacement }) => replacement === undefined);
    await saveNodeRemovals(dataDir, [...dropped, ...lost]);
    notes.push(...describeClaims({ volumes }, controlPlane));
    leavesPool = await mustLeavePool(plan, contents, request);
    if (leavesPool)
      notes.push(
        `This copy has no load balancer pool, because the cluster at ${plan?.formerAddress} may still use it. ` +
          `If that one is gone for good, add --load-balancer-pool ${loadBalancerPool} to the first \`naru up\`.`,
      );
    await recordSupersession(dataDir, store, former);
    await forgetMachines(dataDir);
    if (adoptsOptions || etcd !== undefined)
      await saveMachine(leavesPool ? reconfigure(controlPlane, { loadBalancerPool: undefined }) : controlPlane);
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
    const suffix = await restoreMembers(
      { file: snapshot, controlPlane, pathsOf, flags, retired, prepare, finish },
      context,
    );
    const kept = hadData ? `; the previous data is in ${join(dataDir, `kv-*.${suffix}`)}` : '';
    const start = ` Start the cluster with \`${commandLine(request.startsAtBoot === true ? 'up --detach' : 'up', context)}\`.`;
    context.print(`restored${kept}.${request.startsAtBoot === true && !leavesPool ? '' : start}`);
    if (etcd !== undefined) context.print('The cluster now uses the built-in store. The data in etcd was not changed.');
  }
  for (const note of [...notes, ...describeFormer(former, controlPlane)]) context.remark(note);
  return leavesPool;
}

async function restoreSource(request: RestoreRequest, context: CommandContext): ReturnType<typeof install> {
  const { source, replacesKeys } = request;
  const { dataDir } = context;
  const before = await savedCluster(dataDir);
  if (typeof source === 'string') requireBackupFile(source);
  await using _lock = await lockStopped(dataDir);
  if (typeof source === 'string' && !(await isArchive(source))) {
    if (replacesKeys) throw new UsageError(`--replace-keys requires a full backup, and ${source} is not one`);
    return await install({ snapshot: source, before, backup: undefined, request, origin: source }, context);
  }
  return await withTemporaryFile(context, async (snapshot) => {
    if (typeof source === 'string')
      return await install(
        { snapshot, before, backup: await readArchive(source, snapshot), request, origin: source },
        context,
      );
    const origin = await fetchBackup(source, { dir: dirname(snapshot), before }, context);
    const volumes = origin.backup.volumes.map(({ volume }) => volume);
    const backup = { ...(await readArchive(origin.archive, snapshot)), volumes };
    return await install({ snapshot, before, backup, request, origin }, context);
  });
}

export async function restore(request: RestoreRequest, context: CommandContext): Promise<number> {
  const hasLostPool = await restoreSource(request, context);
  if (request.startsAtBoot !== true) return 0;
  const start = { detach: true, adopt: false, startsAtBoot: true, timeoutMs: START_TIMEOUT_MS };
  if (!hasLostPool) return await up({ ...start, existing: true, chosen: {}, hostRuntime: {} }, context);
  await enableUnit(context);
  return 0;
}
