/** `naru status`, for each kind of machine. */
import { join } from 'node:path';
import { messageOf } from '@naru/component';
import { describeBackups } from '../../backups/backup-plan.ts';
import { readBackupRecord } from '../../backups/backup-record.ts';
import { commandLine, formatTable, withCommands, type CommandContext } from '../../base/terminal.ts';
import { claimsWithoutData, describeLostClaims } from '../../health/claims.ts';
import { faults, notes, warnings, type Finding } from '../../health/finding.ts';
import { HealthProbe } from '../../health/health-probe.ts';
import { describeMemoryUse, readMemoryUse } from '../../health/memory-use.ts';
import { describeConditions, describeNodes, policyWarnings } from '../../health/node-state.ts';
import { describeOverlaps } from '../../host/network/route-overlaps.ts';
import { hasAddress } from '../../host/port-conflict.ts';
import type { Machine, ControlPlane, Worker } from '../../machine/machine.ts';
import { describeSurvival } from '../../membership/control-plane/survival.ts';
import { nodeClient, NodeProbe } from '../../membership/joining/node-probe.ts';
import { earliestExpiry } from '../../pki/certificate-expiry.ts';
import { files } from '../../spec/data-dir-layout.ts';
import { backupSettings } from '../../spec/options.ts';
import { startCommandOf } from '../../state/data-dir.ts';
import { readNodeRemovals } from '../../state/node-removals.ts';
import type { StoreState } from '../../store/store-admin.ts';
import { leaderOf, type StoreStatus } from '../../store/store-status.ts';
import { describeCauses } from '../../supervisor/progress.ts';
import { monitoredWorker } from '../../supervisor/services/monitoring/monitored-machine.ts';
import { describePendingRemovals } from '../../supervisor/services/nodes/node-remover.ts';
import type { ClusterStatus } from '../../supervisor/supervisor.ts';
import { describeUnreadyServers } from './api-state.ts';
import { describeIngress } from './ingress-state.ts';
import { storeAdvice, storeColumn } from './store-state.ts';

/** A process, a store member of another machine or a Compose node. */
export interface Row {
  readonly name: string;
  readonly role: string;
  readonly state: string;
  readonly pid?: number | undefined;
  readonly restarts?: number;
  readonly memory?: string | undefined;
}

/** How a place finds out about its processes. */
export interface ProcessSource {
  /** Undefined under Compose, where only the container engine has PIDs and restart counts. */
  readonly supervisor?: ClusterStatus;
  rows(members: readonly StoreStatus[]): Promise<readonly Row[]>;
}

function formatRows(rows: readonly Row[], members: readonly StoreStatus[], { supervisor }: ProcessSource): string[] {
  const cells = rows.map(({ name, role, pid, state, restarts, memory }) => {
    const middle = supervisor ? [pid, state, restarts, memory].map((each) => String(each ?? '-')) : [state];
    return [name, role, ...middle, storeColumn(members, name)];
  });
  const middle = supervisor ? ['PID', 'STATE', 'RESTARTS', 'MEMORY'] : ['STATE'];
  return formatTable([['NAME', 'ROLE', ...middle, 'STORE'], ...cells]);
}

/** A fault if the host has lost the address at which other machines reach it. */
async function lostAddress(address: string | undefined, context: CommandContext): Promise<readonly Finding[]> {
  if (address === undefined || (await hasAddress(address))) return [];
  const start = commandLine(startCommandOf(context.dataDir)[0], context);
  return faults(
    `this host no longer has the address ${address}; restore it, or run \`${commandLine('down', context)}\` and \`${start}\``,
  );
}

async function* workerFindings(worker: Worker, context: CommandContext): AsyncGenerator<Finding> {
  const { dataDir, nodeIp, nodeName } = worker.options;
  await using client = nodeClient(dataDir);
  yield* await lostAddress(nodeIp, context);
  yield* await new NodeProbe(worker, client).readNode().then(
    (node) => faults(...describeConditions([node])),
    (error: unknown) => faults(`cannot read the Node ${nodeName}: ${messageOf(error)}`),
  );
  const expiry = await earliestExpiry(join(dataDir, files.pki), dataDir, monitoredWorker(worker).otherCertificates);
  yield* notes(`earliest certificate expiry: ${expiry}`);
}

interface ControlPlaneState {
  readonly probe: HealthProbe;
  /** `members` is set only for a control plane of several machines, because the membership needs a quorum. */
  readonly store: StoreState;
  readonly asksMembers: boolean;
  readonly rows: readonly Row[];
  readonly supervisor: ClusterStatus | undefined;
}

/** What the other control-plane machines, and the removal of nodes, mean for this one. */
async function* membershipFindings(
  controlPlane: ControlPlane,
  { probe, store, asksMembers }: ControlPlaneState,
  { processes, agreement }: ClusterStatus,
): AsyncGenerator<Finding> {
  const { findings = [], silent } = agreement ?? {};
  // A process that waits has said why.
  const unsaid = findings.filter(({ text }) => !processes.some(({ reason }) => reason?.includes(text)));
  yield* warnings(...unsaid.map(({ text }) => `warning: ${text}`));
  yield* findings.some(({ isDisagreement }) => isDisagreement)
    ? faults("the control plane's machines disagree")
    : await describeSurvival(controlPlane, probe, { state: asksMembers ? store : undefined, silent });
}

async function* controlPlaneFindings(
  controlPlane: ControlPlane,
  state: ControlPlaneState,
  context: CommandContext,
): AsyncGenerator<Finding> {
  const { options, nodes, pki } = controlPlane;
  const { probe, store, rows, supervisor } = state;
  // Without a leader, every API server fails for that reason.
  const hasLeader = leaderOf(store.statuses) !== undefined;
  const [unready, ofNodes, volumes, memoryUse] = await Promise.all([
    hasLeader && supervisor ? describeUnreadyServers(controlPlane, supervisor.processes) : [],
    hasLeader ? describeNodes(controlPlane, probe, rows) : [],
    // A failure of the API is reported with the nodes. Under Compose, only the nodes have their volumes.
    hasLeader && supervisor ? probe.listVolumes().catch(() => []) : [],
    readMemoryUse(controlPlane, probe),
  ]);
  yield* await lostAddress(nodes.identity?.address ?? options.listen, context);
  yield* faults(...storeAdvice(controlPlane, store, context), ...unready, ...ofNodes);
  yield* faults(...describeLostClaims(claimsWithoutData(volumes, controlPlane).lost));
  if (memoryUse !== undefined) yield { level: memoryLevels[memoryUse.state], text: describeMemoryUse(memoryUse) };
  yield* notes(...describePendingRemovals(await readNodeRemovals(options.dataDir)));
  for await (const { level, text } of supervisor ? membershipFindings(controlPlane, state, supervisor) : [])
    yield { level, text: withCommands(text, context) };
  if (hasLeader) yield* warnings(...(await policyWarnings(probe)));
  yield* notes(...(await describeIngress(controlPlane, probe)));
  yield* supervisor
    ? describeBackups(await readBackupRecord(options.dataDir), backupSettings(options), Date.now())
    : notes('scheduled backups are off under Compose; see docs/guides/backup.md for a cron entry');
  yield* notes(`earliest certificate expiry: ${await earliestExpiry(pki, options.dataDir)}`);
}

const memoryLevels = { ok: 'note', nearlyFull: 'warning', full: 'fault' } as const;

/** @returns whether the machine is free of faults. Warnings do not count, nor does a fault that has passed. */
export async function printStatus(machine: Machine, source: ProcessSource, context: CommandContext): Promise<boolean> {
  const { supervisor } = source;
  const controlPlane = machine.hasControlPlane ? machine : undefined;
  await using probe = controlPlane && (await HealthProbe.open(controlPlane));
  const asksMembers = controlPlane?.options.machines !== undefined && controlPlane.etcd === undefined;
  const survey = await (asksMembers ? probe?.store.state() : probe?.store.survey());
  const store = { statuses: [], members: undefined, ...survey };
  const rows = await source.rows(store.statuses);
  for (const line of formatRows(rows, store.statuses, source)) context.print(line);
  let isSound = supervisor?.ready !== false && rows.every(({ state }) => state === 'running');
  const report = async (findings: AsyncIterable<Finding> | Iterable<Finding>): Promise<void> => {
    for await (const { level, text } of findings) {
      context.remark(text);
      if (level === 'fault') isSound = false;
    }
  };
  await report(await describeCauses(context));
  await report(warnings(...(await describeOverlaps(machine.nodes.routes))));
  if (!machine.hasControlPlane) await report(workerFindings(machine, context));
  else if (probe) await report(controlPlaneFindings(machine, { probe, store, asksMembers, rows, supervisor }, context));
  return isSound && (probe === undefined || leaderOf(store.statuses) !== undefined);
}
