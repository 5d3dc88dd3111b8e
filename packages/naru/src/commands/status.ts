/** `naru status` and `naru leader`. */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { describeBackups } from '../backups/backup-plan.ts';
import { readBackupRecord } from '../backups/backup-record.ts';
import { NotRunningError, RefusedError } from '../base/errors.ts';
import { commandLine, formatTable, withCommands, type CommandContext } from '../base/terminal.ts';
import { describeCauses } from '../daemon/supervise.ts';
import { describeSurvival } from '../membership/control-plane/survival.ts';
import { earliestExpiry } from '../pki/certificate-expiry.ts';
import type { ProcessStatus } from '../process/managed-process.ts';
import { findLeftovers } from '../process/process-table.ts';
import { nodeNames } from '../spec/compose-cluster.ts';
import { files } from '../spec/data-dir-layout.ts';
import { backupSettings } from '../spec/options.ts';
import type { Topology } from '../spec/topology.ts';
import { describeFullDisk } from '../state/disk-space.ts';
import { findCluster, findComposeCluster } from '../state/find-cluster.ts';
import { readJoinOptions } from '../state/saved-options.ts';
import { storeMembersOf } from '../store/cluster-access.ts';
import { describeCorruption, describeDegraded, storeCommands } from '../store/store-advice.ts';
import { describeStatus, leaderOf, quorumOf, type StoreStatus } from '../store/store-status.ts';
import { ControlClient } from '../supervisor/control-client.ts';
import { describeLockHolder, findLockHolder } from '../supervisor/data-dir-lock.ts';
import { HealthProbe } from '../supervisor/health.ts';
import { dataDirFlag, parseWords, type Command } from './command.ts';

/** How long to wait for a leader election in progress. */
const ELECTION_WAIT_MS = 5000;
const POLL_MS = 200;
/** How long the supervisor may take to answer. */
const ANSWER_WAIT_MS = 20_000;

/** Resident memory in MiB, from /proc. */
async function residentMiB(pid: number | undefined): Promise<number | undefined> {
  if (pid === undefined) return undefined;
  const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '');
  const kib = /^VmRSS:\s+(\d+) kB$/mu.exec(status)?.[1];
  return kib === undefined ? undefined : Number(kib) / 1024;
}

function storeColumn(members: readonly StoreStatus[], name: string): string {
  const member = members.find((each) => each.member === name);
  return member === undefined ? '' : describeStatus(member);
}

async function storeStatus(dataDir: string): Promise<readonly StoreStatus[]> {
  await using probe = await HealthProbe.open(await findCluster(dataDir));
  return await probe.storeStatus();
}

async function supervisedRows(
  processes: readonly ProcessStatus[],
  topology: Topology | undefined,
  members: readonly StoreStatus[],
): Promise<readonly (readonly string[])[]> {
  const row = async ({ name, role, pid, state, restarts }: ProcessStatus): Promise<readonly string[]> => {
    // Components that share a process show its memory once.
    const memory = processes.find((each) => each.pid === pid)?.name === name ? await residentMiB(pid) : undefined;
    const mib = memory === undefined ? '-' : `${memory.toFixed(0)} MiB`;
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

/** Rows for a Compose cluster. Only the container engine has PIDs and restart counts, so the state comes from health checks. */
async function composeRows(
  topology: Topology,
  members: readonly StoreStatus[],
): Promise<readonly (readonly string[])[]> {
  await using probe = await HealthProbe.open(topology);
  const [nodes, healthy] = await Promise.all([
    probe.nodeStates(),
    Promise.all(topology.processes.map(async (each) => await probe.isHealthy(each))),
  ]);
  // A node's state stays `unknown` if the API server is unreachable.
  const states = new Map(nodeNames.map((name) => [name, 'unknown']));
  for (const { name, state } of nodes) states.set(name, state);
  return [
    ['NAME', 'ROLE', 'STATE', 'STORE'],
    ...topology.processes.map(({ name, role }, i) => {
      const store = storeColumn(members, name);
      // A member without quorum fails its health check but still answers status requests, so it counts as running.
      return [name, role, healthy[i] === true || store !== '' ? 'running' : 'unavailable', store];
    }),
    ...Array.from(states, ([name, state]) => [name, 'node', state]),
  ];
}

/** Warnings, with repair commands, if the built-in store is degraded or corrupt. */
function storeAdvice(topology: Topology, members: readonly StoreStatus[], context: CommandContext): readonly string[] {
  const total = topology.allMembers.length;
  if (total === 0) return [];
  const commands = storeCommands(topology, context);
  const down = topology.allMembers.map(({ name }) => name).filter((name) => storeColumn(members, name) === '');
  const isDegraded = down.length > 0 && members.length >= quorumOf(total);
  return [
    isDegraded ? describeDegraded(down, total, commands) : undefined,
    describeCorruption(members, total, commands),
  ].filter((each) => each !== undefined);
}

/** @throws NotRunningError, with what is known about the cause, unless the supervisor answers */
async function supervisedProcesses(dataDir: string, context: CommandContext): Promise<readonly ProcessStatus[]> {
  try {
    return (await new ControlClient(dataDir).status(ANSWER_WAIT_MS)).processes;
  } catch (cause) {
    const pid = await findLockHolder(dataDir);
    if (pid !== undefined) throw new NotRunningError(describeLockHolder(dataDir, pid), { cause });
    if (!(cause instanceof NotRunningError)) throw cause;
    const { length } = await findLeftovers(dataDir);
    const start = commandLine(existsSync(join(dataDir, files.joinedNode)) ? 'join' : 'up', dataDir, context);
    const left = `the supervisor has exited, but ${length} of its processes still run; \`${start}\` restarts them, and \`naru down\` stops them`;
    const lines = [cause.message, length === 0 ? undefined : left, await describeFullDisk(dataDir)];
    throw new NotRunningError(lines.filter((each) => each !== undefined).join('\n'), { cause });
  }
}

export const statusCommand: Command = {
  summary: 'Show the state of each process and store member',
  details: `The table goes to stdout; the causes of failures, warnings, the number of machine failures that the cluster survives, the last backup
and the earliest certificate expiry go to stderr.

States:
  starting     Started, but has not passed its health check yet
  running      Has passed its health check
  waiting      A store member that has no data and waits to be replaced
  exited       Exited unexpectedly; the supervisor restarts it with backoff
  paused       Paused by \`naru pause\`
  killed       Killed by \`naru kill\`
  stopped      Stopped for a restart or a shutdown
  unavailable  A Compose service, or a store member on another machine, that does not respond
  not ready    A Compose node that responds, but is not Ready
  unknown      A Compose node that the API server does not report`,
  usage: 'naru status [flags]',
  flags: dataDirFlag,
  async run(context) {
    const { dataDir } = parseWords(context, 0, this.usage);
    const compose = await findComposeCluster(dataDir);
    const isJoined = (await readJoinOptions(dataDir)) !== undefined;
    const processes = compose === undefined ? await supervisedProcesses(dataDir, context) : [];
    const topology = isJoined ? undefined : await findCluster(dataDir);
    const members = isJoined ? [] : await storeStatus(dataDir);
    const rows =
      compose === undefined ? await supervisedRows(processes, topology, members) : await composeRows(compose, members);
    for (const line of formatTable(rows)) context.print(line);
    for (const line of await describeCauses(dataDir, context)) context.remark(line);
    // A joined node has no store, and its kubelet renews its certificates itself.
    if (topology === undefined) return 0;
    for (const text of storeAdvice(topology, members, context)) context.remark(text);
    if (compose === undefined) {
      await using probe = await HealthProbe.open(topology);
      for (const text of await describeSurvival(topology, probe)) context.remark(withCommands(text, dataDir, context));
    }
    const backups =
      compose === undefined
        ? describeBackups(await readBackupRecord(dataDir), backupSettings(topology.options), Date.now())
        : ['scheduled backups are off under Compose; see docs/backup.md for a cron entry'];
    for (const text of backups) context.remark(text);
    context.remark(
      `earliest certificate expiry: ${await earliestExpiry(compose?.pki ?? join(dataDir, files.pki), dataDir)}`,
    );
    return 0;
  },
};

export const leaderCommand: Command = {
  summary: "Print the name of the store's leader",
  details: `Waits up to 5 s for a leader election, and exits with status 1 if the store still has no leader.`,
  usage: 'naru leader [flags]',
  flags: dataDirFlag,
  async run(context) {
    const { dataDir } = parseWords(context, 0, this.usage);
    for (const deadline = performance.now() + ELECTION_WAIT_MS; performance.now() < deadline; await delay(POLL_MS)) {
      const leader = leaderOf(await storeStatus(dataDir));
      if (leader === undefined) continue;
      context.print(leader);
      return 0;
    }
    throw new RefusedError('the store has no leader; check its members with `naru status`');
  },
};
