import { readdirSync, readFileSync } from 'node:fs';

/** Identifies a process even if its pid is later reused. */
export interface ProcessIdentity {
  readonly pid: number;
  /** The start time in clock ticks since boot: field 22 of /proc/PID/stat. */
  readonly startTicks: number;
}

interface ProcStat extends ProcessIdentity {
  readonly state: string;
  readonly session: number;
  /** CPU time in clock ticks, including that of reaped children. */
  readonly cpuTicks: number;
}

/** Parses a line of /proc/PID/stat (proc(5)): `pid (comm) state ppid pgrp session …`; comm may hold spaces and brackets. */
export function parseProcStat(line: string): ProcStat | undefined {
  const pid = Number.parseInt(line, 10);
  const fields = line.slice(line.lastIndexOf(')') + 2).split(' ');
  const startTicks = Number(fields[19]);
  const session = Number(fields[3]);
  if (!Number.isSafeInteger(pid) || !Number.isSafeInteger(startTicks) || !Number.isSafeInteger(session))
    return undefined;
  const cpuTicks = fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0);
  return { pid, state: fields[0] ?? '', session, startTicks, cpuTicks };
}

function readOrUndefined(path: string): string | undefined {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    // The process has exited, or belongs to another user.
    return undefined;
  }
}

export function readProcStat(pid: number): ProcStat | undefined {
  const line = readOrUndefined(`/proc/${pid}/stat`);
  return line === undefined ? undefined : parseProcStat(line);
}

/** Whether this exact process is still running. Zombies do not count. */
export function isAlive(identity: ProcessIdentity): boolean {
  const stat = readProcStat(identity.pid);
  return stat !== undefined && stat.startTicks === identity.startTicks && stat.state !== 'Z' && stat.state !== 'X';
}

/** Changes with every boot of the machine. */
function bootId(): string {
  return readOrUndefined('/proc/sys/kernel/random/boot_id')?.trim() ?? '';
}

/**
 * Identifies the current PID namespace by the boot id and the start time of PID 1. Recorded pids are valid only within one
 * namespace. If the kubelet runs in a container, restarting that container changes the id, and kills every process.
 */
export function pidNamespaceId(): string {
  return `${bootId()} ${readProcStat(1)?.startTicks ?? ''}`;
}

/** Whether processes started under the id `recorded` may still be running. Older records contain only the boot id. */
export function isSamePidNamespace(recorded: string | undefined, current: string): boolean {
  return recorded === undefined || recorded === current || recorded === current.split(' ')[0];
}

/** Signals a process unless it has exited or its pid was reused. Returns whether the signal was sent. */
export function signalProcess(identity: ProcessIdentity, signal: NodeJS.Signals): boolean {
  if (!isAlive(identity)) return false;
  try {
    process.kill(identity.pid, signal);
    return true;
  } catch {
    return false;
  }
}

/**
 * Kills a container's remaining processes, as the end of a PID namespace would: all members of `leader`'s session, and any
 * process that has `environmentEntry` in its environment. Returns the number of processes killed.
 */
export function killLeftovers(leader: ProcessIdentity | undefined, environmentEntry: string): number {
  // The kernel does not reuse a pid while its session has members, so a reused pid means that the session is empty.
  const current = leader === undefined ? undefined : readProcStat(leader.pid);
  const isReused = leader === undefined || (current !== undefined && current.startTicks !== leader.startTicks);
  let killed = 0;
  for (const entry of readdirSync('/proc')) {
    const pid = Number(entry);
    if (!Number.isSafeInteger(pid) || pid === process.pid) continue;
    const stat = readProcStat(pid);
    if (stat === undefined || stat.state === 'Z') continue;
    const inSession = !isReused && stat.session === leader.pid && stat.startTicks >= leader.startTicks;
    if (!inSession && !hasEnvironmentEntry(pid, environmentEntry)) continue;
    if (signalProcess(stat, 'SIGKILL')) killed++;
  }
  return killed;
}

/** Whether any running process was started with this entry in its environment. */
export function runsWith(environmentEntry: string): boolean {
  return readdirSync('/proc').some((entry) => {
    const pid = Number(entry);
    if (!Number.isSafeInteger(pid) || !hasEnvironmentEntry(pid, environmentEntry)) return false;
    const stat = readProcStat(pid);
    return stat !== undefined && isAlive(stat);
  });
}

export function hasEnvironmentEntry(pid: number, entry: string): boolean {
  const environment = readOrUndefined(`/proc/${pid}/environ`);
  return environment !== undefined && `\0${environment}`.includes(`\0${entry}\0`);
}
