/** `naru status` for the processes of a supervisor. */
import { join } from 'node:path';
import { messageOf } from '@naru/component';
import { describeBackups } from '../../backups/backup-plan.ts';
import { readBackupRecord } from '../../backups/backup-record.ts';
import { NotRunningError } from '../../base/errors.ts';
import { commandLine, formatTable, withCommands, type CommandContext } from '../../base/terminal.ts';
import { claimsWithoutData, describeLostClaims } from '../../health/claims.ts';
import { HealthProbe } from '../../health/health-probe.ts';
import { describeMemoryUse, readMemoryUse } from '../../health/memory-use.ts';
import { describeConditions, describeNodes, policyWarnings } from '../../health/node-state.ts';
import { describeOverlaps } from '../../host/network/route-overlaps.ts';
import { hasAddress } from '../../host/port-conflict.ts';
import { findLeftovers, residentKiB } from '../../host/processes/process-table.ts';
import { savedRefusal } from '../../membership/control-plane/machine-agreement.ts';
import { describeSurvival, isUnreadyMachine } from '../../membership/control-plane/survival.ts';
import { NodeClient } from '../../membership/joining/node-client.ts';
import { NodeProbe } from '../../membership/joining/node-probe.ts';
import { earliestExpiry } from '../../pki/certificate-expiry.ts';
import { files, startCommands } from '../../spec/data-dir-layout.ts';
import { describeJoinedNode, type JoinedNode } from '../../spec/joined-node.ts';
import { backupSettings } from '../../spec/options.ts';
import type { ControlPlane } from '../../spec/topology.ts';
import { describeFullDisk } from '../../state/disk-space.ts';
import { readNodeRemovals } from '../../state/node-removals.ts';
import { kindOf, lastGoodOptions, readJoinOptions, savedCluster } from '../../state/saved-options.ts';
import { storeMembersOf } from '../../store/cluster-access.ts';
import { leaderOf, type StoreStatus } from '../../store/store-status.ts';
import { ControlClient } from '../../supervisor/control/control-client.ts';
import { describeLockHolder, findLockHolder } from '../../supervisor/data-dir-lock.ts';
import { isOomNotice } from '../../supervisor/diagnosis.ts';
import type { ProcessStatus } from '../../supervisor/processes/managed-process.ts';
import { describeCauses } from '../../supervisor/progress.ts';
import { monitoredWorker } from '../../supervisor/services/monitoring/monitored-machine.ts';
import { describePendingRemovals } from '../../supervisor/services/nodes/node-remover.ts';
import type { ClusterStatus } from '../../supervisor/supervisor.ts';
import { describeUnreadyServers } from '../operations/api-state.ts';
import { describeIngress } from '../operations/ingress-state.ts';
import { storeAdvice, storeColumn } from '../operations/store-state.ts';

/** How long the supervisor may take to answer. */
const ANSWER_WAIT_MS = 20_000;

async function supervisedRows(
  processes: readonly ProcessStatus[],
  controlPlane: ControlPlane | undefined,
  members: readonly StoreStatus[],
): Promise<readonly (readonly string[])[]> {
  const row = async ({ name, role, pid, state, restarts }: ProcessStatus): Promise<readonly string[]> => {
    // Components that share a process show its memory once.
    const kib =
      pid !== undefined && processes.find((each) => each.pid === pid)?.name === name
        ? await residentKiB(pid)
        : undefined;
    const mib = kib === undefined ? '-' : `${(kib / 1024).toFixed(0)} MiB`;
    return [name, role, String(pid ?? '-'), state, String(restarts), mib, storeColumn(members, name)];
  };
  const isLocal = (name: string): boolean => processes.some((each) => each.name === name);
  const all = controlPlane === undefined ? [] : storeMembersOf(controlPlane);
  const external = all
    .filter(({ name }) => !isLocal(name))
    .map(({ name }) => {
      const store = storeColumn(members, name);
      return [
        name,
        controlPlane?.etcd === undefined ? 'kv' : 'etcd',
        '-',
        store === '' ? 'unavailable' : 'running',
        '-',
        '-',
        store,
      ];
    });
  const header = ['NAME', 'ROLE', 'PID', 'STATE', 'RESTARTS', 'MEMORY', 'STORE'];
  return [header, ...external, ...(await Promise.all(processes.map(row)))];
}

/** @throws NotRunningError, with the cause if it is known, unless the supervisor answers */
async function askSupervisor(context: CommandContext): Promise<ClusterStatus> {
  const { dataDir } = context;
  try {
    return await new ControlClient(dataDir).status(ANSWER_WAIT_MS);
  } catch (cause) {
    const pid = await findLockHolder(dataDir);
    if (pid !== undefined) throw new NotRunningError(describeLockHolder(dataDir, pid), { cause });
    if (!(cause instanceof NotRunningError)) throw cause;
    const { length } = await findLeftovers(dataDir);
    const start = commandLine(startCommands[kindOf(dataDir) ?? 'cluster'][0], context);
    const left = `the supervisor has exited, but ${length} of its processes still run; \`${start}\` restarts them, and \`naru down\` stops them`;
    const options = await lastGoodOptions(dataDir);
    const refusal = options && (await savedRefusal(options));
    const lines = [cause.message, length === 0 ? undefined : left, refusal, await describeFullDisk(dataDir)];
    throw new NotRunningError(lines.filter((each) => each !== undefined).join('\n'), { cause });
  }
}

/** A message if the host has lost the address at which other machines reach it. */
async function describeLostAddress(address: string | undefined, context: CommandContext): Promise<readonly string[]> {
  if (address === undefined || (await hasAddress(address))) return [];
  const start = commandLine(startCommands[kindOf(context.dataDir) ?? 'cluster'][0], context);
  return [
    `this host no longer has the address ${address}; restore it, or run \`${commandLine('down', context)}\` and \`${start}\``,
  ];
}

/** Prints the faults of a joined node. @returns whether it has none */
async function reportJoinedNode(machine: JoinedNode, context: CommandContext): Promise<boolean> {
  const { dataDir, remark } = context;
  await using client = new NodeClient(dataDir);
  const ofNode = await new NodeProbe(machine, client).readNode().then(
    (node) => describeConditions([node]),
    (error: unknown) => [`cannot read the Node ${machine.options.nodeName}: ${messageOf(error)}`],
  );
  const faults = [...(await describeLostAddress(machine.options.nodeIp, context)), ...ofNode];
  for (const line of faults) remark(line);
  const { otherCertificates } = monitoredWorker(machine);
  remark(`earliest certificate expiry: ${await earliestExpiry(join(dataDir, files.pki), dataDir, otherCertificates)}`);
  return faults.length === 0;
}

/** @returns whether the cluster is free of faults. Warnings do not count, nor does a fault that has passed. */
export async function status(context: CommandContext): Promise<boolean> {
  const { dataDir, print, remark } = context;
  const joined = await readJoinOptions(dataDir);
  const { processes, agreement, ready } = await askSupervisor(context);
  // A joined node has no store.
  const controlPlane = joined ? undefined : await savedCluster(dataDir);
  await using probe = controlPlane && (await HealthProbe.open(controlPlane));
  // The membership needs a quorum, which only a control plane of several machines reports on.
  const asksMembers = controlPlane?.options.machines !== undefined && controlPlane.etcd === undefined;
  const state = asksMembers ? await probe?.store.state() : undefined;
  const survey = state ?? (await probe?.store.survey()) ?? { statuses: [] };
  const { statuses } = survey;
  const rows = await supervisedRows(processes, controlPlane, statuses);
  for (const line of formatTable(rows)) print(line);
  const causes = await describeCauses(context);
  for (const line of causes) remark(line);
  const isSound = ready && rows.slice(1).every((row) => row[3] === 'running') && causes.every(isOomNotice);
  const machine = joined ? describeJoinedNode(joined) : controlPlane;
  for (const line of machine ? await describeOverlaps(machine.nodes) : []) remark(line);
  if (joined) return (await reportJoinedNode(describeJoinedNode(joined), context)) && isSound;
  if (controlPlane === undefined || probe === undefined) return isSound;
  // Without a leader, every API server fails for that reason.
  const hasLeader = leaderOf(statuses) !== undefined;
  const [unready, ofNodes, volumes, memoryUse] = await Promise.all([
    hasLeader ? describeUnreadyServers(controlPlane, processes) : [],
    hasLeader ? describeNodes(controlPlane, probe) : [],
    // A failure of the API is reported with the nodes.
    hasLeader ? probe.listVolumes().catch(() => []) : [],
    readMemoryUse(controlPlane, probe),
  ]);
  const faults = [
    ...(await describeLostAddress(controlPlane.options.machine?.address ?? controlPlane.options.listen, context)),
    ...storeAdvice(controlPlane, { ...survey, members: state?.members }, context),
    ...unready.filter((line) => !causes.some((each) => each.startsWith(line))),
    ...ofNodes,
    ...describeLostClaims(claimsWithoutData(volumes, controlPlane).lost),
  ];
  for (const line of faults) remark(line);
  if (memoryUse !== undefined) remark(describeMemoryUse(memoryUse));
  for (const line of describePendingRemovals(await readNodeRemovals(dataDir))) remark(line);
  const { findings = [], silent } = agreement ?? {};
  const disagree = findings.some(({ isDisagreement }) => isDisagreement);
  const survival = disagree
    ? ["the control plane's machines disagree"]
    : await describeSurvival(controlPlane, probe, { state, silent });
  const unsaid = findings.filter(({ text }) => !processes.some(({ reason }) => reason?.includes(text)));
  for (const text of [...unsaid.map((each) => `warning: ${each.text}`), ...survival])
    remark(withCommands(text, context));
  for (const text of hasLeader ? await policyWarnings(probe) : []) remark(text);
  for (const text of await describeIngress(controlPlane, probe)) remark(text);
  const [backups, schedule] = [await readBackupRecord(dataDir), backupSettings(controlPlane.options)];
  for (const text of describeBackups(backups, schedule, Date.now())) remark(text);
  remark(`earliest certificate expiry: ${await earliestExpiry(controlPlane.pki, dataDir)}`);
  const lacksServer = survival.some(isUnreadyMachine);
  const lacksBackup = schedule.intervalMs !== 0 && backups?.lastFailure !== undefined;
  const hasFault = faults.length > 0 || memoryUse?.state === 'full' || disagree || lacksServer || lacksBackup;
  return isSound && hasLeader && !hasFault;
}
