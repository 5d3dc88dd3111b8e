import { readdirSync, readFileSync } from 'node:fs';

/** A process that cannot be mistaken for a later one with the same pid. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Clock ticks after boot at which it started: field 22 of /proc/PID/stat. */
  readonly startTicks: number;
}

interface ProcStat extends ProcessIdentity {
  readonly state: string;
  readonly session: number;
  /** Clock ticks of CPU that it and the children it has waited for have used. */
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
    // The process is gone, or another user's.
    return undefined;
  }
}

export function readProcStat(pid: number): ProcStat | undefined {
  const line = readOrUndefined(`/proc/${pid}/stat`);
  return line === undefined ? undefined : parseProcStat(line);
}

/** Whether that very process still runs; a zombie does not. */
export function isAlive(identity: ProcessIdentity): boolean {
  const stat = readProcStat(identity.pid);
  return stat !== undefined && stat.startTicks === identity.startTicks && stat.state !== 'Z' && stat.state !== 'X';
}

/** Changes with every boot of the machine. */
function bootId(): string {
  return readOrUndefined('/proc/sys/kernel/random/boot_id')?.trim() ?? '';
}

/**
 * Names the life of this PID namespace, within which alone a pid and its start time mean something: the machine's boot and
 * when the first process began. A container that is restarted gets a new one, and nothing that ran in it is left.
 */
export function pidNamespaceId(): string {
  return `${bootId()} ${readProcStat(1)?.startTicks ?? ''}`;
}

/** Whether what was started under the id `recorded` may still run. Older records have the machine's boot alone. */
export function isSamePidNamespace(recorded: string | undefined, current: string): boolean {
  return recorded === undefined || recorded === current || recorded === current.split(' ')[0];
}

/** Sends a signal to exactly that process. Returns whether it was there. */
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
 * Kills what is left of a container: all processes of the session that `leader` began, and those that left the session but
 * still have its environment entry, as a PID namespace would. Returns how many there were.
 */
export function killLeftovers(leader: ProcessIdentity | undefined, environmentEntry: string): number {
  // The kernel does not give a session's id to a new process while it has members: another leader means that none is left.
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

/** Whether a process that began with this entry in its environment still runs. */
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
