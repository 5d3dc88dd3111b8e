/** `naru status` for the processes of a supervisor. */
import { join } from 'node:path';
import { describeBackups } from '../../backups/backup-plan.ts';
import { readBackupRecord } from '../../backups/backup-record.ts';
import { NotRunningError } from '../../base/errors.ts';
import { commandLine, formatTable, withCommands, type CommandContext } from '../../base/terminal.ts';
import { monitoredWorker } from '../../daemon/monitoring/monitored-machine.ts';
import { describePendingRemovals } from '../../daemon/nodes/node-remover.ts';
import { describeCauses } from '../../daemon/progress.ts';
import { describeOverlaps } from '../../host/network/route-overlaps.ts';
import { savedRefusal } from '../../membership/control-plane/machine-agreement.ts';
import { describeSurvival } from '../../membership/control-plane/survival.ts';
import { earliestExpiry } from '../../pki/certificate-expiry.ts';
import type { ProcessStatus } from '../../process/managed-process.ts';
import { findLeftovers, residentKiB } from '../../process/process-table.ts';
import { files, startCommands } from '../../spec/data-dir-layout.ts';
import { describeJoinedNode } from '../../spec/joined-node.ts';
import { backupSettings } from '../../spec/options.ts';
import type { Topology } from '../../spec/topology.ts';
import { describeFullDisk } from '../../state/disk-space.ts';
import { readNodeRemovals } from '../../state/node-removals.ts';
import { kindOf, lastGoodOptions, readJoinOptions, savedCluster } from '../../state/saved-options.ts';
import { storeMembersOf } from '../../store/cluster-access.ts';
import { leaderOf, type StoreStatus } from '../../store/store-status.ts';
import { ControlClient } from '../../supervisor/control-client.ts';
import { describeLockHolder, findLockHolder } from '../../supervisor/data-dir-lock.ts';
import { HealthProbe } from '../../supervisor/health.ts';
import { describeMemoryUse, readMemoryUse } from '../../supervisor/memory-use.ts';
import type { ClusterStatus } from '../../supervisor/supervisor.ts';
import { describeUnreadyServers } from '../operations/api-state.ts';
import { describeIngress } from '../operations/ingress-state.ts';
import { storeAdvice, storeColumn } from '../operations/store-state.ts';

/** How long the supervisor may take to answer. */
const ANSWER_WAIT_MS = 20_000;

async function supervisedRows(
  processes: readonly ProcessStatus[],
  topology: Topology | undefined,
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
  const all = topology === undefined ? [] : storeMembersOf(topology);
  const external = all
    .filter(({ name }) => !isLocal(name))
    .map(({ name }) => {
      const store = storeColumn(members, name);
      return [
        name,
        topology?.etcd === undefined ? 'kv' : 'etcd',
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

export async function status(context: CommandContext): Promise<void> {
  const { dataDir, print, remark } = context;
  const joined = await readJoinOptions(dataDir);
  const { processes, agreement } = await askSupervisor(context);
  // A joined node has no store.
  const topology = joined ? undefined : await savedCluster(dataDir);
  await using probe = topology && (await HealthProbe.open(topology));
  // The membership needs a quorum, which only a control plane of several machines reports on.
  const asksMembers = topology?.options.machines !== undefined && topology.etcd === undefined;
  const state = asksMembers ? await probe?.store.state() : undefined;
  const survey = state ?? (await probe?.store.survey()) ?? { statuses: [] };
  const { statuses } = survey;
  for (const line of formatTable(await supervisedRows(processes, topology, statuses))) print(line);
  const causes = await describeCauses(context);
  for (const line of causes) remark(line);
  const machine = joined ? describeJoinedNode(joined) : topology;
  for (const line of machine ? await describeOverlaps(machine.nodes) : []) remark(line);
  if (joined) {
    const { otherCertificates } = monitoredWorker(describeJoinedNode(joined));
    remark(
      `earliest certificate expiry: ${await earliestExpiry(join(dataDir, files.pki), dataDir, otherCertificates)}`,
    );
  }
  if (topology === undefined || probe === undefined) return;
  for (const text of storeAdvice(topology, { ...survey, members: state?.members }, context)) remark(text);
  const [unready, memoryUse] = await Promise.all([
    // Without a leader, every API server fails for that reason.
    leaderOf(statuses) === undefined ? [] : describeUnreadyServers(topology, processes),
    readMemoryUse(topology, probe),
  ]);
  for (const line of unready) if (!causes.some((each) => each.startsWith(line))) remark(line);
  if (memoryUse !== undefined) remark(describeMemoryUse(memoryUse));
  for (const line of describePendingRemovals(await readNodeRemovals(dataDir))) remark(line);
  const { findings = [], silent } = agreement ?? {};
  const survival = findings.some(({ isDisagreement }) => isDisagreement)
    ? ["the control plane's machines disagree"]
    : await describeSurvival(topology, probe, { state, silent });
  const unsaid = findings.filter(({ text }) => !processes.some(({ reason }) => reason?.includes(text)));
  for (const text of [...unsaid.map((each) => `warning: ${each.text}`), ...survival])
    remark(withCommands(text, context));
  for (const text of await describeIngress(topology, probe)) remark(text);
  for (const text of describeBackups(await readBackupRecord(dataDir), backupSettings(topology.options), Date.now()))
    remark(text);
  remark(`earliest certificate expiry: ${await earliestExpiry(topology.pki, dataDir)}`);
}
