/** What `naru status`, the dashboard and the notifications say about a machine. */
import { join } from 'node:path';
import type { PersistentVolume } from '@naru/api';
import { messageOf } from '@naru/component';
import { describeBackups } from '../../backups/backup-plan.ts';
import { readBackupRecord } from '../../backups/backup-record.ts';
import { commandLine, shortList, withCommands, type CommandContext } from '../../base/terminal.ts';
import { claimsWithoutData, describeLostClaims } from '../../health/claims.ts';
import { describeDisk, readDisks } from '../../health/disks.ts';
import { faults, notes, SHOWN_MAX, warnings, type Finding } from '../../health/finding.ts';
import type { HealthProbe } from '../../health/health-probe.ts';
import { describeMemoryUse, readMemoryUse } from '../../health/memory-use.ts';
import { describeConditions, describeNodes, policyWarnings } from '../../health/node-state.ts';
import { describeNotifier } from '../../health/notifier.ts';
import { describeCertificates } from '../../health/tls-certificates.ts';
import { describeVolumes } from '../../health/volumes.ts';
import { describeWorkloads } from '../../health/workloads.ts';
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
import { diskVolumesOf } from '../../state/volume-directories.ts';
import type { StoreState } from '../../store/store-admin.ts';
import { leaderOf, type StoreStatus } from '../../store/store-status.ts';
import { OOM_PREFIX } from '../diagnosis.ts';
import { describeCauses } from '../progress.ts';
import { monitoredWorker } from '../services/monitoring/monitored-machine.ts';
import { describePendingRemovals } from '../services/nodes/node-remover.ts';
import type { ClusterStatus } from '../supervisor.ts';
import { describeUnreadyServers } from './api-state.ts';
import { describeIngress } from './ingress-state.ts';
import { storeAdvice } from './store-state.ts';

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

/** The state of a machine's processes and of the store. */
interface Survey {
  readonly machine: Machine;
  /** Undefined on a worker. */
  readonly probe: HealthProbe | undefined;
  /** `members` is set only for a control plane of several machines, because the membership needs a quorum. */
  readonly store: StoreState;
  readonly asksMembers: boolean;
  readonly rows: readonly Row[];
  readonly supervisor: ClusterStatus | undefined;
}

type Check = () => Promise<readonly Finding[]>;

export interface FindingOptions {
  /** Whether to list the volumes, for which the kubelets scan them. */
  readonly listsVolumes: boolean;
  /** Runs a check whose cost grows with the cluster, or returns an earlier result. */
  readonly throttle?: (name: string, check: Check) => Promise<readonly Finding[]>;
}

interface ControlPlaneState extends Survey, FindingOptions {
  readonly probe: HealthProbe;
  /** Whether this machine's disks may be accessed. */
  readonly disksRespond: boolean;
}

export async function surveyMachine(
  machine: Machine,
  source: ProcessSource,
  probe: HealthProbe | undefined,
): Promise<Survey> {
  const asksMembers = machine.hasControlPlane && machine.options.machines !== undefined && machine.etcd === undefined;
  const survey = await (asksMembers ? probe?.store.state() : probe?.store.survey());
  const store = { statuses: [], members: undefined, ...survey };
  return { machine, probe, store, asksMembers, rows: await source.rows(store.statuses), supervisor: source.supervisor };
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

/** The findings about the objects in the API. */
async function describeObjects(controlPlane: ControlPlane, state: ControlPlaneState): Promise<readonly Finding[]> {
  const { probe, rows, supervisor, disksRespond, listsVolumes, throttle = async (_name, run) => await run() } = state;
  const nodes = await probe.listNodes().catch(messageOf);
  if (typeof nodes === 'string')
    return [{ level: 'fault', text: `cannot list the nodes: ${nodes}`, hidesOthers: true }];
  const check = async (name: string, run: Check): Promise<readonly Finding[]> =>
    await throttle(name, run).catch((error: unknown) =>
      warnings(`warning: cannot check the ${name}: ${messageOf(error)}`),
    );
  const found = await Promise.all([
    describeNodes(controlPlane, probe, nodes, rows),
    check('volumes', async () => {
      const volumes = await Array.fromAsync(probe.list<PersistentVolume>('api/v1/persistentvolumes'));
      // Under Compose, only the nodes have their volumes.
      const lost = supervisor && disksRespond ? claimsWithoutData(volumes, controlPlane).lost : [];
      return [
        ...(lost.length > 0 ? faults(describeLostClaims(lost, SHOWN_MAX).join('\n')) : []),
        ...(await describeVolumes(controlPlane, probe, { nodes, volumes, listsVolumes })),
      ];
    }),
    check('certificates', async () => await describeCertificates(probe, Date.now())),
    check('workloads', async () => await describeWorkloads(probe, Date.now())),
    policyWarnings(probe).then((lines) => warnings(...lines)),
  ]);
  return found.flat();
}

async function* controlPlaneFindings(
  controlPlane: ControlPlane,
  state: ControlPlaneState,
  context: CommandContext,
): AsyncGenerator<Finding> {
  const { options, nodes, pki } = controlPlane;
  const { probe, store, supervisor } = state;
  // Without a leader, every API server fails for that reason.
  const hasLeader = leaderOf(store.statuses) !== undefined;
  const [unready, ofObjects, memoryUse] = await Promise.all([
    hasLeader && supervisor ? describeUnreadyServers(controlPlane, supervisor.processes) : [],
    hasLeader ? describeObjects(controlPlane, state) : [],
    readMemoryUse(controlPlane, probe),
  ]);
  yield* await lostAddress(nodes.identity?.address ?? options.listen, context);
  if (!hasLeader) yield { level: 'fault', text: 'the store has no leader', hidesOthers: true };
  yield* faults(...storeAdvice(controlPlane, store, context), ...unready);
  yield* ofObjects;
  if (memoryUse !== undefined)
    yield { level: memoryLevels[memoryUse.state], text: describeMemoryUse(memoryUse), id: 'memory budget' };
  yield* notes(...describePendingRemovals(await readNodeRemovals(options.dataDir)));
  for await (const { level, text } of supervisor ? membershipFindings(controlPlane, state, supervisor) : [])
    yield { level, text: withCommands(text, context) };
  yield* notes(...(await describeIngress(controlPlane, probe)));
  yield* supervisor
    ? describeBackups(await readBackupRecord(options.dataDir), backupSettings(options), Date.now())
    : notes('scheduled backups are off under Compose; see docs/guides/backup.md for a cron entry');
  yield* await describeNotifier(options.dataDir, options.notifyUrl);
  yield* notes(`earliest certificate expiry: ${await earliestExpiry(pki, options.dataDir)}`);
}

const memoryLevels = { ok: 'note', nearlyFull: 'warning', full: 'fault' } as const;

async function* processFindings({ rows, supervisor }: Survey, context: CommandContext): AsyncGenerator<Finding> {
  const down = rows.filter(({ state }) => state !== 'running');
  const parts = down.flatMap(({ name, state }) => faults(`${name} is not running: ${state}`));
  if (down.length > 0) yield { level: 'fault', text: `not running: ${shortList(down.map(({ name }) => name))}`, parts };
  else if (supervisor?.ready === false) yield* faults('the start has not finished');
  // The diagnosis quotes logs, and changes with each restart of a process, so it is not posted.
  for (const each of await describeCauses(context))
    yield each.level === 'fault' || each.text.startsWith(OOM_PREFIX) ? each : { ...each, parts: [] };
}

/** @throws RefusedError, after the other findings, if a certificate file is damaged */
export async function* findingsOf(
  survey: Survey,
  options: FindingOptions,
  context: CommandContext,
): AsyncGenerator<Finding> {
  const { machine, probe } = survey;
  const backups = machine.hasControlPlane ? machine.options.backups : undefined;
  const backupDir = backups?.intervalMs === 0 ? undefined : backups?.dir;
  const disks = await readDisks(machine.options.dataDir, [diskVolumesOf(machine.options), backupDir]);
  const disksRespond = disks.every(({ space }) => space !== 'unresponsive');
  yield* disks.map((each) => describeDisk(each));
  yield* processFindings(survey, context);
  yield* warnings(...(await describeOverlaps(machine.nodes.routes)));
  if (!machine.hasControlPlane) yield* workerFindings(machine, context);
  else if (probe) yield* controlPlaneFindings(machine, { ...survey, ...options, probe, disksRespond }, context);
}
