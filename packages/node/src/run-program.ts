/** Runs a program to its end. */
import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { createInterface } from 'node:readline';
import { pipeline, Readable } from 'node:stream';
import { attempt } from '@naru/api/attempt';

/** A deadline only ends a program that hangs, so it is far above what a slow, loaded machine needs. */
const TIMEOUT_MS = 10 * 60_000;
/** The deadline of work that grows with the user's data, such as an image or the store. */
export const BULK_TIMEOUT_MS = 6 * 3_600_000;
/** The time between SIGTERM and SIGKILL, in which a program can remove its unfinished files. */
const STOP_GRACE_MS = 5000;
const OUTPUT_LENGTH_MAX = 256 << 20;

interface ProgramOutput {
  readonly stdout: string;
  readonly stderr: string;
}

interface RunOptions {
  /** Default: ten minutes. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal | undefined;
  readonly cwd?: string;
  readonly env?: NodeJS.ProcessEnv;
  readonly input?: string | Buffer | Readable | undefined;
  /** Receives the lines of stdout, which is then not collected. */
  readonly onLine?: (line: string) => void;
  readonly onSpawn?: (pid: number) => void;
}

interface Ending extends Partial<ProgramOutput> {
  readonly status?: number | null;
  readonly signal?: NodeJS.Signals | null;
  /** Why the program did not start, or was stopped. */
  readonly error?: NodeJS.ErrnoException | undefined;
}

export class ProgramError extends Error {
  readonly program: string;
  /** The exit status, or an error code such as `ENOENT` if the program did not start. */
  readonly code: number | string | undefined;
  /** The message without the command. After an ordinary exit, it is the program's stderr, if it wrote any. */
  readonly reason: string;
  readonly #output: ProgramOutput;

  constructor(program: string, args: readonly string[], { status, signal, error, stdout, stderr }: Ending) {
    const interruption = error?.message ?? (signal && `the process was killed by ${signal}`);
    const reason = [interruption, stderr?.trim()].filter(Boolean).join(': ') || `exit status ${status}`;
    super(`${[program, ...args].join(' ')} failed: ${reason}`);
    this.program = program;
    this.code = error === undefined ? (status ?? undefined) : error.code;
    this.reason = reason;
    this.#output = { stdout: stdout ?? '', stderr: stderr ?? '' };
  }

  /** A getter, so that a logger leaves it out. */
  get output(): ProgramOutput {
    return this.#output;
  }
}

function awaitEnding(
  child: ChildProcess,
  { timeoutMs = TIMEOUT_MS, signal, onLine }: RunOptions,
  readsStdout = true,
): Promise<Ending> {
  const { promise, resolve } = Promise.withResolvers<Ending>();
  const output = { stdout: '', stderr: '' };
  let error: Error | undefined;
  const stop = (reason: string): void => {
    if (error !== undefined) return;
    error = new Error(reason);
    // The program's own children may keep its output open.
    for (const stream of child.stdio) stream?.destroy();
    child.kill();
    clearTimeout(timer);
    timer = setTimeout(() => {
      // A process that is blocked in the kernel outlives even this signal.
      child.kill('SIGKILL');
      child.unref();
      resolve({ ...output, error });
    }, STOP_GRACE_MS);
  };
  let timer = setTimeout(stop, timeoutMs, `it did not finish within ${timeoutMs / 1000}s`);
  const cancel = (): void => stop('it was canceled');
  signal?.addEventListener('abort', cancel);
  const collect = (name: keyof ProgramOutput): void =>
    void child[name]?.setEncoding('utf8').on('data', (text: string) => {
      if (output[name].length > OUTPUT_LENGTH_MAX) stop('its output is too large');
      else output[name] += text;
    });
  collect('stderr');
  if (onLine && child.stdout) createInterface(child.stdout).on('line', onLine);
  else if (readsStdout) collect('stdout');
  child.on('error', (cause) => resolve({ error: cause }));
  child.on('close', (status, killedBy) => resolve({ ...output, status, signal: killedBy, error }));
  return promise.finally(() => {
    clearTimeout(timer);
    signal?.removeEventListener('abort', cancel);
  });
}

/** @throws ProgramError unless the program exits with 0 before its deadline */
export async function runProgram(
  program: string,
  args: readonly string[],
  options: RunOptions = {},
): Promise<ProgramOutput> {
  const { cwd, env, input = '', signal, onSpawn } = options;
  let child: ChildProcess;
  try {
    if (signal?.aborted === true) throw new Error('it was canceled');
    child = spawn(program, args, { cwd, env, windowsHide: true });
  } catch (error) {
    throw new ProgramError(program, args, { error: error as Error });
  }
  if (child.pid !== undefined) onSpawn?.(child.pid);
  // A program that does not get all of its input reports the failure itself.
  if (!(input instanceof Readable)) child.stdin?.on('error', () => undefined).end(input || undefined);
  else if (child.stdin) pipeline(input, child.stdin, () => undefined);
  return outputOf(program, args, await awaitEnding(child, options));
}

/** Like `runProgram`, for large or binary output. Yields stdout, and stops the program if the caller stops reading. */
export async function* streamProgram(
  program: string,
  args: readonly string[],
  { env, timeoutMs = BULK_TIMEOUT_MS }: Pick<RunOptions, 'env' | 'timeoutMs'> = {},
): AsyncGenerator<Buffer> {
  // The bundler imports this file on Node 22, which lacks `using`.
  const child = spawn(program, args, { env, stdio: ['ignore', 'pipe', 'pipe'], windowsHide: true });
  const ending = awaitEnding(child, { timeoutMs }, false);
  try {
    yield* child.stdout as AsyncIterable<Buffer>;
  } catch (error) {
    // The deadline destroys the stream, and the ending then has the reason.
    if ((error as NodeJS.ErrnoException).code !== 'ERR_STREAM_PREMATURE_CLOSE') throw error;
  } finally {
    if (child.pid !== undefined && !child.stdout.readableEnded) child.kill();
  }
  outputOf(program, args, await ending);
}

/** Like `runProgram`, for a caller that cannot wait asynchronously. */
export function runProgramSync(
  program: string,
  args: readonly string[],
  { env, timeoutMs = TIMEOUT_MS }: Pick<RunOptions, 'env' | 'timeoutMs'> = {},
): ProgramOutput {
  const options = { env, timeout: timeoutMs, killSignal: 'SIGKILL', encoding: 'utf8' } as const;
  return outputOf(program, args, spawnSync(program, args, options));
}

function outputOf(program: string, args: readonly string[], ending: Ending): ProgramOutput {
  const { status, error, stdout = '', stderr = '' } = ending;
  if (status !== 0 || error !== undefined) throw new ProgramError(program, args, ending);
  return { stdout, stderr };
}

/** The stdout of `runProgramSync`, or nothing if the program fails. */
export function tryProgramSync(...call: Parameters<typeof runProgramSync>): string {
  return attempt(() => runProgramSync(...call).stdout) ?? '';
}
