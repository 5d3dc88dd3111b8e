import { statSync } from 'node:fs';
import { poll, until } from '@naru/component/poll';
import { NotRunningError, RefusedError } from '../../base/errors.ts';
import { commandFile } from '../../base/installation.ts';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import { HealthProbe } from '../../health/health-probe.ts';
import { memoryWarning } from '../../health/memory-use.ts';
import { componentCommand } from '../../host/processes/component-command.ts';
import { findLeftovers, processStartTime, zombieStatus } from '../../host/processes/process-table.ts';
import { findUnit } from '../../host/systemd/installed-unit.ts';
import type { Machine } from '../../machine/machine.ts';
import { savedCluster, savedMachine } from '../../machine/saved-machine.ts';
import { files } from '../../spec/data-dir-layout.ts';
import type { Role } from '../../spec/process-spec.ts';
import { kindOf, startCommandOf } from '../../state/data-dir.ts';
import { describeFullDisk } from '../../state/disk-space.ts';
import { storeMembersOf } from '../../store/cluster-access.ts';
import { blockersOfRestart, type Voter } from '../../store/replacement-plan.ts';
import { ELECTION_WAIT } from '../../store/store-status.ts';
import { spawnSupervisor } from '../../supervisor/background.ts';
import { checkComponentFlags } from '../../supervisor/check-config.ts';
import { ControlClient } from '../../supervisor/control/control-client.ts';
import type { ProcessStatus } from '../../supervisor/processes/managed-process.ts';
import type { ClusterStatus } from '../../supervisor/supervisor.ts';

/** The order of Kubernetes' version skew policy: no component is newer than the API servers. */
const rankOf: Readonly<Record<string, number>> = {
  kv: 0,
  apiserver: 1,
  'controller-manager': 2,
  scheduler: 2,
  'metrics-server': 3,
  'cluster-dns': 3,
  ingress: 3,
  kubelet: 4,
  containerd: 4,
  'kube-proxy': 5,
} satisfies Record<Role, number>;

const POLL_MS = 100;
/** How long systemctl may take to queue a start. */
const START_REQUEST_MS = 10_000;
/** A week, which is within the range of timers. */
const TIMEOUT_MS_MAX = 7 * 24 * 3_600_000;

interface Upgrade {
  readonly machine: Machine;
  readonly dataDir: string;
  /** The command that starts the supervisor. */
  readonly start: readonly string[];
  readonly force: boolean;
  readonly timeoutMs: number;
  readonly client: ControlClient;
  readonly context: CommandContext;
}

/** The store's voting members on all machines. */
async function readVoters(dataDir: string): Promise<readonly Voter[]> {
  const controlPlane = await savedCluster(dataDir);
  await using probe = await HealthProbe.open(controlPlane);
  const { statuses, members } = await probe.store.state();
  if (members === undefined)
    return storeMembersOf(controlPlane).map(({ name }) => ({
      name,
      isUp: statuses.some(({ member }) => member === name),
    }));
  return members
    .filter(({ isLearner }) => !isLearner)
    .map(({ id, name }) => ({ name, isUp: statuses.some((each) => each.id === id && each.hasLeader) }));
}

/** The members in `repaired` count as up. @throws RefusedError if a restart of one of `names` would lose the quorum */
async function requireQuorum(
  { dataDir, force }: Upgrade,
  names: readonly string[],
  repaired: readonly string[] = [],
): Promise<void> {
  if (force || names.length === 0) return;
  const findBlocked = async () => {
    const voters = (await readVoters(dataDir)).map(({ name, isUp }) => ({
      name,
      isUp: isUp || repaired.includes(name),
    }));
    return names.map((name) => ({ name, down: blockersOfRestart(name, voters) })).find(({ down }) => down.length > 0);
  };
  const blocked = await poll(findBlocked, (each) => !each, ELECTION_WAIT);
  if (blocked === undefined) return;
  const { name, down } = blocked;
  throw new RefusedError(
    `restarting ${name} would lose the store's quorum, because ${down.join(', ')} ${down.length === 1 ? 'is' : 'are'} down; ` +
      'repair the store first (see `naru member list`), or pass --force',
  );
}

/** @throws RefusedError if a supervisor that this command starts could not take over from the process `pid` */
function requireSuccession({ place }: Machine, pid: number, context: CommandContext): void {
  const refuse = (reason: string, remedy: string): never => {
    throw new RefusedError(`cannot upgrade in place: ${reason}; ${remedy}`);
  };
  const restart = `run \`${commandLine('down', context)}\` and start it again, which restarts the pods`;
  if (place.namespaces !== undefined)
    refuse('a new supervisor cannot enter the namespaces of a cluster without root', restart);
  if (statSync(`/proc/${pid}`, { throwIfNoEntry: false })?.uid !== process.getuid?.())
    refuse('the cluster belongs to another user', 'run this command as that user');
}

/** Lets the installed version adopt the processes. @returns the new supervisor's status */
async function replaceSupervisor(upgrade: Upgrade, before: ClusterStatus | undefined): Promise<ClusterStatus> {
  const { dataDir, start, timeoutMs, client, context } = upgrade;
  const args = [...start, '--adopt', `--data-dir=${dataDir}`];
  const unit = await findUnit(dataDir, context.env);
  let pid: number | undefined;
  if (before === undefined) {
    if (unit === undefined) {
      ({ pid } = await spawnSupervisor(args, context));
      context.print(`the supervisor now runs in the background; \`${commandLine('down', context)}\` stops it`);
    } else {
      await unit.refresh(upgrade.machine.options);
      // The loop below notices a failure. It does not wait for readiness, which may need the restarts.
      void unit.start(AbortSignal.timeout(START_REQUEST_MS)).catch(() => undefined);
    }
  } else {
    await client.handOver({ program: [process.execPath, commandFile], args });
    pid = before.supervisorPid;
  }
  const log = `see its terminal or \`${unit?.journalCommand ?? commandLine('logs supervisor', context)}\``;
  const findSuccessor = async (): Promise<ClusterStatus | undefined> => {
    const status = await client.status().catch(() => undefined);
    if (status !== undefined && status.startedAt !== before?.startedAt) return status;
    if (pid === undefined || (await processStartTime(pid)) !== undefined) return undefined;
    throw stopped(upgrade, `the new supervisor exited, so the processes run unsupervised; ${log}`);
  };
  const status = await poll(findSuccessor, Boolean, { timeoutMs, intervalMs: POLL_MS });
  if (status === undefined) throw stopped(upgrade, `the new supervisor did not answer in time; ${log}`);
  await unit?.refresh(upgrade.machine.options);
  return status;
}

function stopped({ context }: Upgrade, reason: string, left: readonly ProcessStatus[] = []): RefusedError {
  const names = left.length === 0 ? '' : `Not restarted yet: ${left.map(({ name }) => name).join(', ')}.\n`;
  return new RefusedError(
    `upgrade stopped: ${reason}\n${names}The pods keep running. Fix the cause, and run \`${commandLine('upgrade', context)}\` again.`,
  );
}

/** Restarts the processes one at a time. Of one role, those that were not healthy go first, which spares the healthy ones. */
async function restartAll(upgrade: Upgrade, status: ClusterStatus, unhealthy: readonly string[]): Promise<void> {
  const { dataDir, timeoutMs, client, context } = upgrade;
  const members = status.processes.some(({ role }) => role === 'kv') ? await readVoters(dataDir) : [];
  const first = new Set([...unhealthy, ...members.filter(({ isUp }) => !isUp).map(({ name }) => name)]);
  const rank = ({ role, name }: ProcessStatus): number => 2 * (rankOf[role] ?? 0) + (first.has(name) ? 0 : 1);
  // A node's containerd and kubelet restart in one step.
  const ownRuntimes = new Set(status.processes.filter(({ role }) => role === 'containerd').map(({ node }) => node));
  const steps = status.processes
    .filter(({ role, node }) => role !== 'kubelet' || !ownRuntimes.has(node))
    .toSorted((a, b) => rank(a) - rank(b));
  const pids = new Map<string, number>();
  const logsOf = (name: string): string => `see \`${commandLine(`logs ${name}`, context)}\``;
  for (const [i, { name, role }] of steps.entries()) {
    if (context.signal.aborted) throw stopped(upgrade, 'interrupted', steps.slice(i));
    const started = performance.now();
    await requireQuorum(upgrade, role === 'kv' ? [name] : []).catch(({ message }: Error) => {
      throw stopped(upgrade, message, steps.slice(i));
    });
    const restarted = await client.replace(name, timeoutMs).catch(({ message }: Error) => {
      throw stopped(upgrade, `${message}; ${logsOf(name)}`, steps.slice(i + 1));
    });
    for (const [each, pid] of Object.entries(restarted)) pids.set(each, pid);
    const crashed = (await client.status()).processes.find((each) => (pids.get(each.name) ?? each.pid) !== each.pid);
    if (crashed !== undefined)
      throw stopped(upgrade, `${crashed.name} exited after its restart; ${logsOf(crashed.name)}`, steps.slice(i + 1));
    const seconds = ((performance.now() - started) / 1000).toFixed(1);
    context.print(
      `  [${i + 1}/${steps.length}] ${Object.keys(restarted).join(' and ') || name} restarted (${seconds} s)`,
    );
  }
}

/** The supervisor cannot reap the processes that it started before its handover, but the shell of another handover does. */
async function reapZombies(upgrade: Upgrade, replaced: readonly ProcessStatus[]): Promise<void> {
  const { client, timeoutMs } = upgrade;
  const before = await client.status();
  if (replaced.every(({ pid }) => pid === undefined || zombieStatus(before.supervisorPid, pid) === undefined)) return;
  const { ready } = await replaceSupervisor(upgrade, before);
  // The dashboard starts once the supervisor is ready.
  if (before.ready && !ready)
    await until(async () => (await client.status()).ready, timeoutMs, { intervalMs: POLL_MS });
}

export async function upgradeMachine(
  { force, timeoutMs }: Pick<Upgrade, 'force' | 'timeoutMs'>,
  context: CommandContext,
): Promise<number> {
  const { dataDir } = context;
  if (process.platform !== 'linux')
    throw new RefusedError('a rolling upgrade requires Linux; run `naru down` and then `naru up`');
  const client = new ControlClient(dataDir);
  await client.refuseWhileStopping();
  const before = await client.status().catch((error: NodeJS.ErrnoException) => {
    if (error instanceof NotRunningError) return undefined;
    throw new RefusedError(`failed to reach the supervisor: ${error.message}`, { cause: error });
  });
  if (before !== undefined && /^0\.[12]\./u.test(before.version ?? '0.1.0'))
    throw new RefusedError(
      `cannot upgrade in place from 0.2.0 or older; run \`${commandLine('down', context)}\` and start it again, which restarts the pods`,
    );
  // Reading the options here reports a damaged file while the old supervisor still runs.
  const machine = await savedMachine(dataDir);
  const controlPlane = machine.hasControlPlane ? machine : undefined;
  const start = startCommandOf(dataDir);
  const pid = before?.supervisorPid ?? (await findLeftovers(dataDir))[0]?.pid;
  if (pid === undefined)
    throw new NotRunningError(
      `no cluster is running in ${dataDir}; \`${commandLine(start[0], context)}\` starts it with the installed version`,
    );
  if (kindOf(dataDir) === undefined) throw new RefusedError(`${files.cluster} is missing from ${dataDir}`);
  const upgrade: Upgrade = {
    machine,
    dataDir,
    start,
    force,
    timeoutMs: Math.min(timeoutMs, TIMEOUT_MS_MAX),
    client,
    context,
  };
  if (before === undefined) requireSuccession(machine, pid, context);
  const members = controlPlane?.members.map(({ name }) => name) ?? [];
  const unhealthy = before?.processes.filter(({ state }) => state !== 'running') ?? [];
  // The new version may repair a member that fails by itself, so the check before each restart decides about those.
  const isHeldDown = (name: string): boolean =>
    unhealthy.some((each) => each.name === name && ['killed', 'paused', 'waiting'].includes(each.state));
  await requireQuorum(
    upgrade,
    members,
    members.filter((each) => !isHeldDown(each)),
  );
  // Builds the bundles of a checkout while the old supervisor still runs.
  await componentCommand(context.print);
  const full = await describeFullDisk(dataDir);
  if (full !== undefined) throw new RefusedError(`cannot upgrade: ${full}`);
  await checkComponentFlags(machine.processes, machine.options.extraConfig ?? [], context).catch((cause: Error) => {
    throw new RefusedError(
      `cannot upgrade: the new version rejects its configuration, so nothing was stopped\n${cause.message}`,
      { cause },
    );
  });
  const status = await replaceSupervisor(upgrade, before);
  context.print(`upgrading from ${before?.version ?? 'an unknown version'} to ${status.version}: supervisor restarted`);
  await restartAll(
    upgrade,
    status,
    unhealthy.map(({ name }) => name),
  );
  await reapZombies(upgrade, [...(before?.processes ?? []), ...status.processes]);
  context.print(`all ${status.processes.length} processes run ${status.version}`);
  await using probe = controlPlane && (await HealthProbe.open(controlPlane));
  const warning = controlPlane && probe && (await memoryWarning(controlPlane, probe));
  if (warning !== undefined) context.print(warning);
  const refused = await controlPlane?.nodes.warnOfWorkloads?.(controlPlane, context);
  if (refused !== undefined) context.print(`${refused}\nContainers that are already running continue until they exit.`);
  return 0;
}
