// Runs test files in a child process, splits its output by file, and ends it if it hangs.
import { execFile, spawn, type ChildProcessByStdio } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { promisify } from 'node:util';

const root = join(import.meta.dirname, '..');
/** How long a hung process has for printing its state. One that is stuck in a loop never handles the signal. */
const REPORT_MS = 5000;
const COMMAND_LENGTH_MAX = 200;

export interface FileOutput {
  readonly file: string;
  /** False if the file's process failed, crashed or hung. */
  readonly ok: boolean;
  /** The file's TAP output. */
  readonly lines: readonly string[];
  readonly seconds: number;
}

interface Descendant {
  readonly pid: number;
  readonly command: string;
}

/** The processes that `pid` started, except detached ones: those clean up after a killed test. */
async function descendantsOf(pid: number): Promise<readonly Descendant[]> {
  const { stdout } = await promisify(execFile)('ps', ['-Ao', 'pid=,ppid=,pgid=,args='], { maxBuffer: Infinity }).catch(
    () => ({ stdout: '' }),
  );
  const rows = [...stdout.matchAll(/^ *(\d+) +(\d+) +(\d+) (.*)$/gmu)].map(([, own, parent, group, command = '']) => ({
    pid: Number(own),
    parent: Number(parent),
    group,
    command,
  }));
  const { group } = rows.find((row) => row.pid === pid) ?? {};
  const below = (parent: number): Descendant[] =>
    rows.filter((row) => row.parent === parent && row.group === group).flatMap((row) => [row, ...below(row.pid)]);
  return below(pid);
}

function killIfRunning(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch {
    // It has already exited.
  }
}

/** On SIGALRM, tap prints the current test and the open handles, and `eventually` prints its pending conditions. */
export async function endHung(
  child: ChildProcessByStdio<null, Readable, null>,
  print: (line: string) => void,
): Promise<void> {
  const descendants = await descendantsOf(child.pid ?? -1);
  for (const { pid, command } of descendants) print(`# child process ${pid}: ${command.slice(0, COMMAND_LENGTH_MAX)}`);
  child.kill('SIGALRM');
  await once(child, 'close', { signal: AbortSignal.timeout(REPORT_MS) }).catch(() => undefined);
  child.kill('SIGKILL');
  for (const { pid } of descendants) killIfRunning(pid);
  // A detached process may have inherited the pipe.
  child.stdout.destroy();
}

/**
 * Runs Node directly: under `tap run`, every process of a cluster would load tap's hooks.
 * @returns whether it succeeded. It counts as hung after `silenceSeconds` without output.
 */
async function runNode(
  args: readonly string[],
  silenceSeconds: number,
  onLine: (line: string) => void,
): Promise<boolean> {
  const env = { ...process.env, TAP_TIMEOUT: '0' };
  const child = spawn(process.execPath, args, { cwd: root, env, stdio: ['ignore', 'pipe', 'inherit'] });
  let ending: Promise<void> | undefined;
  const watchdog = setTimeout(() => {
    onLine(`# hung: no output for ${silenceSeconds} s`);
    ending = endHung(child, onLine);
  }, silenceSeconds * 1000);
  createInterface({ input: child.stdout }).on('line', (line) => {
    if (ending === undefined) watchdog.refresh();
    onLine(line);
  });
  await once(child, 'close');
  clearTimeout(watchdog);
  await ending;
  return child.exitCode === 0 && ending === undefined;
}

/** Runs one file in its own process. */
export async function runAlone(file: string, silenceSeconds: number): Promise<FileOutput> {
  const startedMs = performance.now();
  const lines: string[] = [];
  const ok = await runNode([file], silenceSeconds, (line) => lines.push(line));
  return { file, ok, lines, seconds: (performance.now() - startedMs) / 1000 };
}

/** Runs one process of test-loader.ts, and removes from `pending` the files that it started. */
async function runLoader(
  pending: string[],
  silenceSeconds: number,
  onOutput: (output: FileOutput) => void,
): Promise<void> {
  const start = () => ({
    ok: true,
    isHung: false,
    hasEnded: false,
    lines: [] as string[],
    startedMs: performance.now(),
  });
  let current = start();
  let failedCount = 0;
  const finish = (): void => {
    const { ok, lines, startedMs } = current;
    if (!ok) failedCount++;
    onOutput({ file: pending.shift() ?? '', ok, lines, seconds: (performance.now() - startedMs) / 1000 });
    current = start();
  };
  /** The loader's own output: the result of each file, and errors that were thrown after their test had ended. */
  const readLoaderLine = (line: string): void => {
    current.isHung ||= line.startsWith('# hung:');
    if (current.isHung || line.startsWith('not ok')) current.ok = false;
    if (!current.ok) current.lines.push(`# ${line.replace(/^# /u, '')}`);
    current.hasEnded ||= /^(?:not )?ok \d+ - (\S+)/u.exec(line)?.[1] === pending[0];
    // The last file also answers for the exit of the process, which a leaked handle prevents.
    if (current.hasEnded && !current.isHung && pending.length > 1) finish();
  };
  const isSuccess = await runNode(['scripts/test-loader.ts', ...pending], silenceSeconds, (line) => {
    if (line.startsWith('    ')) current.lines.push(line.slice(4));
    else readLoaderLine(line);
  });
  if (!current.hasEnded || (!isSuccess && failedCount === 0)) current.ok = false;
  finish();
}

/** Runs files in one process. If it crashes or hangs, the current file fails and the remaining ones run in a new process. */
export async function runTogether(
  files: readonly string[],
  silenceSeconds: number,
  onOutput: (output: FileOutput) => void,
): Promise<void> {
  const pending = [...files];
  while (pending.length > 0) await runLoader(pending, silenceSeconds, onOutput);
}
