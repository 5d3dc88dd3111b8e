/** Runs the commands of a suite, a step or an assert. */
import { spawn } from 'node:child_process';
import { delimiter, resolve } from 'node:path';
import { section, WEBHOOK_DOWN } from '@naru/testing/command';
import { canRun } from '../base/programs.ts';
import { expandVariables, splitWords, withNamespace } from './command-words.ts';
import type { KuttlCommand } from './load-test.ts';
import { retry } from './retry.ts';

const OUTPUT_CHARACTERS_MAX = 4000;
/** An assert's last attempt gets this long, so that the failure shows its output instead of a timeout. */
const ATTEMPT_MS_MIN = 2000;

/**
 * Runs its arguments in a process group that is killed when descriptor 3 closes, which also happens if naru is killed. An operator's
 * guard uses stdin instead, but Node closes that when the command exits, which would end a script's background processes.
 */
const GUARD_SCRIPT = '(read -r line <&3; kill -KILL 0) >/dev/null 2>&1 & exec "$@" 3<&-';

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

/** @throws Error if the command cannot start */
async function execute(command: KuttlCommand, options: CommandOptions, timeoutMs: number): Promise<Ending> {
  const { dir, namespace, signal, log } = options;
  signal.throwIfAborted();
  const PATH = [resolve(options.suiteDir, 'bin'), options.env['PATH'] ?? ''].join(delimiter);
  const env = { ...options.env, PATH, NAMESPACE: namespace, KUBECONFIG: options.kubeconfigPath };
  const words =
    command.script === undefined
      ? splitWords(expandVariables(command.command ?? '', env))
      : ['/bin/sh', '-c', command.script];
  const [program = ''] = words;
  if (!canRun(program, dir, PATH))
    throw new Error(`${titleOf(command)} cannot start: the program "${program}" was not found, or is not executable`);
  const args = command.namespaced === true ? withNamespace(words, namespace) : words;
  const child = spawn('/bin/sh', ['-c', GUARD_SCRIPT, 'naru', ...args], {
    cwd: dir,
    env,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
  });
  const kill = (): void => {
    for (const stream of child.stdio) stream?.destroy();
  };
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
