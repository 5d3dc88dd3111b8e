/** Persists the PIDs of supervised processes, so that a later command can adopt or kill them. */
import { realpathSync } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { writeDurably } from '@naru/component';
import { until } from '@naru/component/poll';
import {
  otherProcesses,
  readProcessFile,
  readProcessLink,
  readProcessStat,
  runningProcess,
  sendSignal,
} from '@naru/node/processes';
import { files } from '../../spec/data-dir-layout.ts';
import { ps, psSync } from './ps.ts';

export interface ProcessRecord {
  readonly name: string;
  readonly pid: number;
  /** Detects PID reuse. On Linux it is in clock ticks since boot. */
  readonly startTime: string;
  /** Without /proc: the device and inode of the data directory in which the process was started. */
  readonly directory?: string;
}

const hasProc = process.platform === 'linux';

const KILL_POLL_MS = 20;
const KILL_TIMEOUT_MS = 5_000;

function startTimeOf(pid: number): string | undefined {
  return hasProc ? runningProcess(pid)?.startTicks.toString() : psSync(pid)?.startTime;
}

/** Undefined when there is no such process, or only a zombie. */
export async function processStartTime(pid: number): Promise<string | undefined> {
  return hasProc ? startTimeOf(pid) : (await ps(pid))?.startTime;
}

export async function residentKiB(pid: number): Promise<number | undefined> {
  if (!hasProc) return (await ps(pid))?.residentKiB;
  const kib = /^VmRSS:\s+(\d+) kB$/mu.exec(readProcessFile(pid, 'status'))?.[1];
  return kib === undefined ? undefined : Number(kib);
}

export const isRunning = ({ pid, startTime }: ProcessRecord): boolean => startTimeOf(pid) === startTime;

/** The status that waitpid(2) would report, if the process is a zombie and a child of `parent`. */
export function zombieStatus(parent: number, pid: number): number | undefined {
  const stat = readProcessStat(pid);
  return stat?.hasExited === true && stat.parent === parent ? stat.waitStatus : undefined;
}

/** Whether the process is stopped by SIGSTOP. */
export const isPaused = (pid: number): boolean =>
  hasProc ? readProcessStat(pid)?.state === 'T' : psSync(pid)?.isPaused === true;

async function directoryId(path: string): Promise<string> {
  const { dev, ino } = await stat(path, { bigint: true });
  return `${dev}:${ino}`;
}

export async function writeProcessTable(path: string, records: readonly ProcessRecord[]): Promise<void> {
  const directory = hasProc ? undefined : await directoryId(dirname(path));
  const text = JSON.stringify(records.map((each) => ({ ...each, directory })));
  // Do not recreate a data directory that was deleted or moved.
  await writeDurably(path, text, { createDirectory: false });
}

function isRecord(value: unknown): value is ProcessRecord {
  const { name, pid, startTime } = (value ?? {}) as Partial<ProcessRecord>;
  return typeof name === 'string' && Number.isSafeInteger(pid) && typeof startTime === 'string';
}

async function readProcessTable(path: string): Promise<readonly ProcessRecord[]> {
  try {
    const records: unknown = JSON.parse(await readFile(path, 'utf8'));
    if (Array.isArray(records) && records.every(isRecord)) return records;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
  }
  return findByLogs(dirname(path));
}

/** What /proc appends to the link to a deleted file. */
export const DELETED = ' (deleted)';

/** A path as /proc shows it. Its end need not exist. */
export function resolvedPath(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return dirname(path) === path ? path : join(resolvedPath(dirname(path)), basename(path));
  }
}

/** Whether a path means the same to the process. A cluster in a container may have the path of one on the host. */
export const sharesMounts = (pid: number): boolean =>
  readProcessLink(pid, 'ns/mnt') === readProcessLink(process.pid, 'ns/mnt');

/** Finds the supervised processes without the table. Each is a session leader whose stdout is a log in the data directory. */
export function findByLogs(dataDir: string): readonly ProcessRecord[] {
  const logs = resolvedPath(join(dataDir, files.logs));
  return otherProcesses().flatMap(({ pid, session, startTicks }) => {
    const output = session === pid ? readProcessLink(pid, 'fd/1') : '';
    const name = basename(basename(output, DELETED), '.log');
    return dirname(output) === logs && name !== 'supervisor' ? { name, pid, startTime: String(startTicks) } : [];
  });
}

/**
 * Whether the process's working directory is `dataDir`. Comparing inodes recognizes a renamed directory, and rejects a copy,
 * whose table lists the original's processes.
 */
async function runsIn(dataDir: string, { pid, directory }: ProcessRecord): Promise<boolean> {
  try {
    return (await directoryId(dataDir)) === (directory ?? (await directoryId(`/proc/${pid}/cwd`)));
  } catch {
    // /proc/PID/cwd is unreadable if the program has file capabilities. Look for the data directory in its arguments instead.
    return readProcessFile(pid, 'cmdline').includes(`=${dataDir}/`);
  }
}

async function stillRunning(dataDir: string, records: readonly ProcessRecord[]): Promise<readonly ProcessRecord[]> {
  const areOwn = await Promise.all(records.map(async (each) => isRunning(each) && (await runsIn(dataDir, each))));
  return records.filter((_, i) => areOwn[i]);
}

/** The recorded processes of this data directory that still run. During a replacement a name occurs twice, the serving process first. */
export async function findLeftovers(dataDir: string): Promise<readonly ProcessRecord[]> {
  return await stillRunning(dataDir, await readProcessTable(join(dataDir, files.processes)));
}

/**
 * Kills the processes of this data directory, including those that a killed supervisor had not recorded yet, and waits until they are gone.
 * @returns their names
 */
export async function killLeftovers(path: string): Promise<string[]> {
  const all = [...(await readProcessTable(path)), ...findByLogs(dirname(path))];
  const running = await stillRunning(dirname(path), all);
  return await killAndWait([...new Map(running.map((each) => [each.pid, each])).values()]);
}

/** @returns the names of the killed processes */
export async function killAndWait(records: readonly ProcessRecord[]): Promise<string[]> {
  const left = records.filter(({ pid }) => sendSignal(pid, 'SIGKILL'));
  await until(() => !left.some(isRunning), KILL_TIMEOUT_MS, { intervalMs: KILL_POLL_MS });
  return left.map(({ name }) => name);
}
