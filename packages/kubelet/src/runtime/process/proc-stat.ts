import { readOrEmpty } from '@naru/node';
import {
  environmentOf,
  otherProcesses,
  processIds,
  readProcessStat,
  runningProcess,
  sendSignal,
} from '@naru/node/processes';

/** Identifies a process even if its pid is later reused. */
export interface ProcessIdentity {
  readonly pid: number;
  /** The start time in clock ticks since boot: field 22 of /proc/PID/stat. */
  readonly startTicks: number;
}

/** Whether this exact process is still running. Zombies do not count. */
export const isAlive = ({ pid, startTicks }: ProcessIdentity): boolean =>
  runningProcess(pid)?.startTicks === startTicks;

/**
 * Identifies the current PID namespace by the boot id and the start time of PID 1. Recorded pids are valid only within one
 * namespace. If the kubelet runs in a container, restarting that container changes the id, and kills every process.
 */
export function pidNamespaceId(): string {
  return `${readOrEmpty('/proc/sys/kernel/random/boot_id').trim()} ${readProcessStat(1)?.startTicks ?? ''}`;
}

/** Whether processes started under the id `recorded` may still be running. A record may contain only the boot id. */
export function isSamePidNamespace(recorded: string | undefined, current: string): boolean {
  return recorded === undefined || recorded === current || recorded === current.split(' ')[0];
}

/** Signals a process unless it has exited or its pid was reused. Returns whether the signal was sent. */
export function signalProcess(identity: ProcessIdentity, signal: NodeJS.Signals): boolean {
  return isAlive(identity) && sendSignal(identity.pid, signal);
}

/**
 * Kills a container's remaining processes, as the end of a PID namespace would: all members of `leader`'s session, and any
 * process that has `environmentEntry` in its environment. Returns the number of processes killed.
 */
export function killLeftovers(leader: ProcessIdentity | undefined, environmentEntry: string): number {
  // The kernel does not reuse a pid while its session has members, so a reused pid means that the session is empty.
  const current = leader === undefined ? undefined : readProcessStat(leader.pid);
  const isReused = leader === undefined || (current !== undefined && current.startTicks !== leader.startTicks);
  let killed = 0;
  for (const stat of otherProcesses()) {
    const inSession = !isReused && stat.session === leader.pid && stat.startTicks >= leader.startTicks;
    if (!inSession && !environmentOf(stat.pid).includes(environmentEntry)) continue;
    if (signalProcess(stat, 'SIGKILL')) killed++;
  }
  return killed;
}

/** Whether any running process was started with this entry in its environment. */
export function runsWith(environmentEntry: string): boolean {
  return processIds().some((pid) => environmentOf(pid).includes(environmentEntry) && runningProcess(pid) !== undefined);
}
