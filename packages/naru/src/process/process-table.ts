/** Persists the PIDs of supervised processes, so that a later command can adopt or kill them. */
import { readdirSync, readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { writeDurably } from '@naru/component';
import { files } from '../spec/data-dir-layout.ts';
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

/** The fields of /proc/PID/stat from the third on; undefined when there is no such process. */
function readStat(pid: number): readonly string[] | undefined {
  let line: string;
  try {
    line = readFileSync(`/proc/${pid}/stat`, 'utf8');
  } catch {
    return undefined;
  }
  // The command name, in parentheses, may hold spaces and parentheses.
  return line.slice(line.lastIndexOf(')') + 2).split(' ');
}

/** Like `readStat`, but undefined for a zombie too. */
function processStat(pid: number): readonly string[] | undefined {
  const fields = readStat(pid);
  // The main thread becomes a zombie first. The sockets and file locks are released when the other threads have exited.
  return fields?.[0] === 'Z' && Number(fields[17]) <= 1 ? undefined : fields;
}

function startTimeOf(pid: number): string | undefined {
  return hasProc ? processStat(pid)?.[19] : psSync(pid)?.startTime;
}

/** Undefined when there is no such process, or only a zombie. */
export async function processStartTime(pid: number): Promise<string | undefined> {
  return hasProc ? startTimeOf(pid) : (await ps(pid))?.startTime;
}

export async function residentKiB(pid: number): Promise<number | undefined> {
  if (!hasProc) return (await ps(pid))?.residentKiB;
  const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '');
  const kib = /^VmRSS:\s+(\d+) kB$/mu.exec(status)?.[1];
  return kib === undefined ? undefined : Number(kib);
}

export const isRunning = ({ pid, startTime }: ProcessRecord): boolean => startTimeOf(pid) === startTime;

/** Also true for a zombie. */
export const isChildOf = (parent: number, pid: number): boolean => readStat(pid)?.[1] === String(parent);

/** The status that waitpid(2) would report, if the process is a zombie and a child of `parent`. */
export function zombieStatus(parent: number, pid: number): number | undefined {
  const fields = readStat(pid);
  return fields?.[0] === 'Z' && fields[1] === String(parent) ? Number(fields[49]) : undefined;
}

/** Whether the process is stopped by SIGSTOP. */
export const isPaused = (pid: number): boolean =>
  hasProc ? processStat(pid)?.[0] === 'T' : psSync(pid)?.isPaused === true;

/** @returns whether the signal was sent */
export function signalProcess(pid: number, name: NodeJS.Signals | 0): boolean {
  try {
    process.kill(pid, name);
    return true;
  } catch {
    return false;
  }
}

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

interface ListedProcess extends Pick<ProcessRecord, 'pid' | 'startTime'> {
  readonly parent: number;
  readonly session: number;
}

/** All other processes, oldest first. Empty without /proc. */
export function listProcesses(): readonly ListedProcess[] {
  const listed = (hasProc ? readdirSync('/proc') : []).map(Number).flatMap((pid) => {
    const fields = Number.isInteger(pid) && pid !== process.pid ? processStat(pid) : undefined;
    if (fields === undefined) return [];
    return { pid, parent: Number(fields[1]), session: Number(fields[3]), startTime: fields[19] ?? '' };
  });
  return listed.sort((a, b) => Number(a.startTime) - Number(b.startTime) || a.pid - b.pid);
}

/** What /proc appends to the link to a deleted file. */
export const DELETED = ' (deleted)';

/** The target of a link in /proc/PID; empty if it cannot be read. */
export function linkOf(pid: number, name: string): string {
  try {
    return readlinkSync(`/proc/${pid}/${name}`);
  } catch {
    return '';
  }
}

/** A path as /proc shows it. Its end need not exist. */
export function resolvedPath(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return dirname(path) === path ? path : join(resolvedPath(dirname(path)), basename(path));
  }
}

/** Whether a path means the same to the process. A cluster in a container may have the path of one on the host. */
export const sharesMounts = (pid: number): boolean => linkOf(pid, 'ns/mnt') === linkOf(process.pid, 'ns/mnt');

/** Finds the supervised processes without the table. Each is a session leader whose stdout is a log in the data directory. */
export function findByLogs(dataDir: string): readonly ProcessRecord[] {
  const logs = resolvedPath(join(dataDir, files.logs));
  return listProcesses().flatMap(({ pid, session, startTime }) => {
    const output = session === pid ? linkOf(pid, 'fd/1') : '';
    const name = basename(basename(output, DELETED), '.log');
    return dirname(output) === logs && name !== 'supervisor' ? { name, pid, startTime } : [];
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
    return (await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')).includes(`=${dataDir}/`);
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
  const left = records.filter(({ pid }) => signalProcess(pid, 'SIGKILL'));
  for (const each of left)
    for (let waited = 0; waited < KILL_TIMEOUT_MS && isRunning(each); waited += KILL_POLL_MS) await delay(KILL_POLL_MS);
  return left.map(({ name }) => name);
}
