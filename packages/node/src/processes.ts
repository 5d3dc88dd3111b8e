/** The host's processes, from /proc. See proc(5). Where there is no /proc, there are none. */
import { existsSync, readdirSync, readlinkSync } from 'node:fs';
import { attempt } from '@naru/api/attempt';
import { readOrEmpty } from './read-or-empty.ts';

export interface ProcessStat {
  readonly pid: number;
  /** The main thread's state, such as `T` for stopped. */
  readonly state: string;
  /** Whether only a zombie is left. */
  readonly hasExited: boolean;
  /** The status that waitpid(2) would report, once the process has exited. */
  readonly waitStatus: number;
  readonly parent: number;
  readonly session: number;
  /** The start time in clock ticks since boot, which tells apart the processes that have had this pid. */
  readonly startTicks: number;
  /** CPU time in clock ticks, including that of reaped children. */
  readonly cpuTicks: number;
}

/** Parses a line of /proc/PID/stat: `pid (comm) state ppid pgrp session …`, where comm may hold spaces and parentheses. */
export function parseProcessStat(line: string): ProcessStat | undefined {
  const pid = Number.parseInt(line, 10);
  const [state = '', ...rest] = line.slice(line.lastIndexOf(')') + 2).split(' ');
  /** @param number as in proc(5) */
  const field = (number: number): number => Number(rest[number - 4]);
  const [session, threads, startTicks] = [field(6), field(20), field(22)];
  if (![pid, session, startTicks].every(Number.isSafeInteger)) return undefined;
  // The main thread becomes a zombie first. The other threads may run on, and hold the sockets and file locks until they exit.
  const hasExited = state === 'X' || (state === 'Z' && threads <= 1);
  const cpuTicks = field(14) + field(15) + field(16) + field(17);
  return { pid, state, hasExited, waitStatus: field(52), parent: field(4), session, startTicks, cpuTicks };
}

/** A file in /proc/PID; empty if the process is gone or may not be inspected. */
export const readProcessFile = (pid: number, name: string): string => readOrEmpty(`/proc/${pid}/${name}`);

/** The target of a link in /proc/PID; empty if the process is gone or may not be inspected. */
export function readProcessLink(pid: number, name: string): string {
  return attempt(() => readlinkSync(`/proc/${pid}/${name}`)) ?? '';
}

/** Undefined if there is no such process, not even a zombie. */
export const readProcessStat = (pid: number): ProcessStat | undefined => parseProcessStat(readProcessFile(pid, 'stat'));

/** Undefined for a zombie too. */
export function runningProcess(pid: number): ProcessStat | undefined {
  const stat = readProcessStat(pid);
  return stat?.hasExited === false ? stat : undefined;
}

/** Includes this process and the zombies. */
export const processIds = (): number[] =>
  (existsSync('/proc') ? readdirSync('/proc') : []).map(Number).filter(Number.isInteger);

/** All other processes that run, oldest first. */
export const otherProcesses = (): ProcessStat[] =>
  processIds()
    .flatMap((pid) => (pid === process.pid ? [] : (runningProcess(pid) ?? [])))
    .sort((a, b) => a.startTicks - b.startTicks || a.pid - b.pid);

/** The `NAME=VALUE` entries that a process was started with. */
export const environmentOf = (pid: number): string[] => readProcessFile(pid, 'environ').split('\0');

/** The numbers of a process's open files; none if it is gone or may not be inspected. */
export function descriptorsOf(pid: number): string[] {
  return attempt(() => readdirSync(`/proc/${pid}/fd`)) ?? [];
}

/** @returns whether the signal was sent */
export function sendSignal(pid: number, signal: NodeJS.Signals | 0): boolean {
  return attempt(() => process.kill(pid, signal)) ?? false;
}
