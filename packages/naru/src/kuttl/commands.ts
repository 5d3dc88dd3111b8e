/** Runs the commands of a suite, a step or an assert. */
import { delimiter, resolve, sep } from 'node:path';
import { findWindowsProgram, killTree, section, spawnTree, WEBHOOK_DOWN, windowsVariable } from '@naru/testing/command';
import { hasProgram } from '../base/programs.ts';
import { expandVariables, splitWords, withNamespace } from './command-words.ts';
import type { KuttlCommand } from './load-test.ts';
import { retry } from './retry.ts';

const OUTPUT_CHARACTERS_MAX = 4000;
/** An assert's last attempt gets this long, so that the failure shows its output instead of a timeout. */
const ATTEMPT_MS_MIN = 2000;

export interface CommandOptions {
  readonly dir: string;
  /** Its `bin` comes first in the PATH, as in kuttl. */
  readonly suiteDir: string;
  readonly env: NodeJS.ProcessEnv;
  readonly kubeconfigPath: string;
  readonly namespace: string;
  /** The default for a command. */
  readonly timeoutMs: number;
  /** Ends the commands, and the processes that they have left in the background. */
  readonly signal: AbortSignal;
  /** Receives each line of their output. */
  readonly log?: ((line: string) => void) | undefined;
}

interface Ending {
  /** Undefined after exit status 0. */
  readonly problem: string | undefined;
  readonly output: string;
}

function titleOf({ command, script = '' }: KuttlCommand): string {
  const [first = '', ...rest] = (command ?? script).split('\n').filter((line) => !/^\s*(?:#|set -|$)/u.test(line));
  return `the ${command === undefined ? 'script' : 'command'} "${first.trim()}${rest.length > 0 ? ' …' : ''}"`;
}

function describeEnding(command: KuttlCommand, { problem, output }: Ending): string {
  const lines = command.skipLogOutput === true || output.trim() === '' ? [] : output.trimEnd().split('\n');
  return (
    lines.length > 0 ? section(`${titleOf(command)} ${problem}:`, lines, Infinity) : [`${titleOf(command)} ${problem}`]
  ).join('\n');
}

/** Why a shell in `cwd` could not run the program, which may be a path; undefined if it could. */
export function whyNotRunnable(program: string, cwd: string, env: NodeJS.ProcessEnv): string | undefined {
  if (process.platform === 'win32') {
    if (findWindowsProgram(program, cwd, env) !== undefined) return undefined;
    return program === 'sh'
      ? 'was not found; run naru in Git Bash, which has it'
      : 'was not found, or is not an .exe or batch file';
  }
  const isFound = program.includes('/')
    ? hasProgram(resolve(cwd, program), '')
    : program !== '' && hasProgram(program, env['PATH'] ?? '');
  return isFound ? undefined : 'was not found, or is not executable';
}

/** @throws Error if the command cannot start */
async function execute(command: KuttlCommand, options: CommandOptions, timeoutMs: number): Promise<Ending> {
  const { dir, namespace, signal, log } = options;
  signal.throwIfAborted();
  const isWindows = process.platform === 'win32';
  const path = isWindows ? windowsVariable(options.env, 'PATH') : options.env['PATH'];
  const PATH = [resolve(options.suiteDir, 'bin'), path ?? ''].join(delimiter);
  // In a command, the backslashes of $KUBECONFIG would be escapes.
  const env = { ...options.env, PATH, NAMESPACE: namespace, KUBECONFIG: options.kubeconfigPath.replaceAll(sep, '/') };
  const words =
    command.script === undefined
      ? splitWords(expandVariables(command.command ?? '', env))
      : [isWindows ? 'sh' : '/bin/sh', '-c', command.script];
  const [program = ''] = words;
  const reason = whyNotRunnable(program, dir, env);
  if (reason !== undefined) throw new Error(`${titleOf(command)} cannot start: the program "${program}" ${reason}`);
  const args = command.namespaced === true ? withNamespace(words, namespace) : words;
  const child = spawnTree(args, { cwd: dir, env });
  const kill = (): void => killTree(child);
  signal.addEventListener('abort', kill, { once: true });
  let output = '';
  const streams = [child.stdout, child.stderr].map(async (stream) => {
    stream?.setEncoding('utf8').on('data', (chunk: string) => {
      output = (output + chunk).slice(-OUTPUT_CHARACTERS_MAX);
      if (command.skipLogOutput !== true) for (const line of chunk.trimEnd().split('\n')) log?.(line);
    });
    await new Promise((done) => stream?.once('close', done));
  });
  const exited = new Promise<string | undefined>((done) => {
    child.once('error', ({ message }) => done(`could not start: ${message}`));
    child.once('exit', (code, by) => done(code === 0 ? undefined : `exited with ${by ?? `status ${code}`}`));
  });
  if (command.background === true) return { problem: undefined, output };
  let isLate = false;
  const expire = (): void => {
    isLate = true;
    kill();
  };
  const timer = Number.isFinite(timeoutMs) ? setTimeout(expire, timeoutMs) : undefined;
  const [problem] = await Promise.all([exited, ...streams]);
  clearTimeout(timer);
  signal.throwIfAborted();
  return { problem: isLate ? `did not finish within ${Math.round(timeoutMs / 1000)}s` : problem, output };
}

export const timeoutMsOf = ({ timeout = 0 }: KuttlCommand, defaultMs: number): number =>
  timeout < 0 ? Infinity : timeout * 1000 || defaultMs;

/** A command that fails because a webhook is down is repeated, as the step's own writes are. @throws Error at the first failure */
export async function runCommands(commands: readonly KuttlCommand[], options: CommandOptions): Promise<void> {
  for (const command of commands) {
    const timeoutMs = timeoutMsOf(command, options.timeoutMs);
    const ending = await retry(
      async () => await execute(command, options, timeoutMs),
      ({ problem, output }) => problem === undefined || !WEBHOOK_DOWN.test(output),
      { timeoutMs: Math.min(timeoutMs, options.timeoutMs), signal: options.signal },
    );
    if (ending.problem !== undefined && command.ignoreFailure !== true)
      throw new Error(describeEnding(command, ending));
  }
}

/** Runs an assert's commands once. @returns the first failure, if any */
export async function checkCommands(commands: readonly KuttlCommand[], options: CommandOptions): Promise<string[]> {
  for (const command of commands) {
    const done = new AbortController();
    const own = { ...options, log: undefined, signal: AbortSignal.any([options.signal, done.signal]) };
    const ending = await execute(command, own, Math.max(options.timeoutMs, ATTEMPT_MS_MIN)).finally(() => done.abort());
    if (ending.problem !== undefined) return [describeEnding(command, ending)];
  }
  return [];
}
