/** Runs the commands of a suite, a step or an assert. */
import { randomUUID } from 'node:crypto';
import { copyFileSync, existsSync, rmSync } from 'node:fs';
import { resolve, sep } from 'node:path';
import { createInterface } from 'node:readline';
import { messageOf } from '@naru/component/message-of';
import { poll } from '@naru/component/poll';
import { hasProgram } from '@naru/node';
import { guardTemporary } from '@naru/node';
import { section } from '../explore/summary.ts';
import { failIfHollow } from '../hollow-webhooks.ts';
import { killTree, spawnTree } from '../process-tree.ts';
import { WEBHOOK_DOWN } from '../unreachable.ts';
import { findWindowsProgram } from '../windows-command.ts';
import { compute } from './compute.ts';
import type { Context, RunOptions } from './context.ts';
import { DIFF_LEGEND } from './diff.ts';
import type { Bindings, Command, Invocation } from './model.ts';
import { verdictOn } from './verdict.ts';

/** The end of the output that a failure shows. */
const OUTPUT_CHARACTERS_MAX = 4000;
/** Limits `stdout` and `stderr` as bindings. A command whose longer output is needed fails. */
const CAPTURED_CHARACTERS_MAX = 16 * 1024 * 1024;
/** An assert's last attempt gets this long, so that the failure shows its output instead of a timeout. */
const ATTEMPT_MS_MIN = 2000;
/** Limits the retries of a command that has no timeout. */
const RETRY_MS_MAX = 30_000;

interface Exit {
  /** In the words of Go's os/exec, which tests compare. Null after exit status 0. */
  readonly error: string | null;
  /** Completes a sentence about the command. */
  readonly summary: string;
}

interface Ending extends Exit {
  readonly stdout: string;
  readonly stderr: string;
  /** The end of both. */
  readonly output: string;
}

/** The shell of a script. */
export const shell = (): string => (process.platform === 'win32' ? 'sh' : '/bin/sh');

export function titleOf(noun: 'command' | 'script', text: string): string {
  const [first = '', ...rest] = text.split('\n').filter((line) => !/^\s*(?:#|set -|$)/u.test(line));
  return `the ${noun} "${first.trim()}${rest.length > 0 ? ' …' : ''}"`;
}

function describeEnding({ title, hidesOutput }: Command, { summary, output }: Ending): string {
  const lines = hidesOutput === true || output.trim() === '' ? [] : output.trimEnd().split('\n');
  return lines.length > 0 ? section(`${title} ${summary}:`, lines, Infinity).join('\n') : `${title} ${summary}`;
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

function exitOf(code: number | null, signal: NodeJS.Signals | null): Exit {
  if (signal === null)
    return { error: code === 0 ? null : `exit status ${code}`, summary: `exited with status ${code}` };
  const name = signal === 'SIGKILL' ? 'killed' : signal === 'SIGTERM' ? 'terminated' : signal;
  return { error: `signal: ${name}`, summary: `exited with ${signal}` };
}

async function spawn(command: Command, { words, env }: Invocation, { signal, log }: Context): Promise<Ending> {
  const { timeoutMs } = command;
  signal.throwIfAborted();
  const child = spawnTree(words, { cwd: command.dir, env });
  const kill = (): void => killTree(child);
  signal.addEventListener('abort', kill, { once: true });
  const texts = { stdout: '', stderr: '', output: '' };
  const streams = (['stdout', 'stderr'] as const).map(async (name) => {
    child[name]?.setEncoding('utf8').on('data', (chunk: string) => {
      texts.output = (texts.output + chunk).slice(-OUTPUT_CHARACTERS_MAX);
      if (command.capturesOutput === true && texts[name].length <= CAPTURED_CHARACTERS_MAX) texts[name] += chunk;
    });
    const input = child[name];
    if (input && log !== undefined && command.hidesOutput !== true)
      createInterface({ input }).on('line', (line) => log(line));
    await new Promise((done) => child[name]?.once('close', done));
  });
  const exited = new Promise<Exit>((done) => {
    child.once('error', ({ message }) => done({ error: message, summary: `could not start: ${message}` }));
    child.once('exit', (code, by) => done(exitOf(code, by)));
  });
  if (command.isBackground === true) return { ...texts, error: null, summary: 'started' };
  let late: Exit | undefined;
  const expire = (): void => {
    late = { ...exitOf(null, 'SIGKILL'), summary: `did not finish within ${Math.round(timeoutMs / 1000)}s` };
    kill();
  };
  const timer = Number.isFinite(timeoutMs) ? setTimeout(expire, timeoutMs) : undefined;
  const [exit] = await Promise.all([exited, ...streams]);
  clearTimeout(timer);
  signal.throwIfAborted();
  if (Math.max(texts.stdout.length, texts.stderr.length) > CAPTURED_CHARACTERS_MAX)
    throw new Error(`${command.title} printed more than ${CAPTURED_CHARACTERS_MAX} characters, too many to check`);
  return { ...texts, ...(late ?? exit) };
}

/** @throws Error if the command cannot start */
async function execute(command: Command, context: Context): Promise<Ending> {
  const { title, dir, hasOwnKubeconfig = false } = command;
  const kubeconfig = hasOwnKubeconfig ? `${context.kubeconfigPath}-${randomUUID()}` : context.kubeconfigPath;
  // In a command line, the backslashes of $KUBECONFIG would be escapes.
  const env = { ...context.env, NAMESPACE: context.namespace, KUBECONFIG: kubeconfig.replaceAll(sep, '/') };
  const invocation = await compute((bindings) => command.invocation(bindings, env), context);
  if (!existsSync(dir)) throw new Error(`${title} cannot start: the directory ${dir} does not exist`);
  const [program = ''] = invocation.words;
  const reason = whyNotRunnable(program, dir, invocation.env);
  if (reason !== undefined) throw new Error(`${title} cannot start: the program "${program}" ${reason}`);
  using _guard = hasOwnKubeconfig ? guardTemporary(kubeconfig) : undefined;
  if (hasOwnKubeconfig) copyFileSync(context.kubeconfigPath, kubeconfig);
  try {
    return await spawn(command, invocation, context);
  } finally {
    if (hasOwnKubeconfig) rmSync(kubeconfig, { force: true });
  }
}

const isWebhookDown = ({ error, output }: Ending): boolean => error !== null && WEBHOOK_DOWN.test(output);

/** A command that fails because a webhook is down is repeated, as writes are. @returns its outputs */
export async function runCommand(command: Command, context: Context): Promise<Bindings> {
  const ending = await poll(
    async () => {
      const result = await execute(command, context);
      if (isWebhookDown(result)) await failIfHollow(result.output, context);
      return result;
    },
    (result) => !isWebhookDown(result),
    { timeoutMs: Number.isFinite(command.timeoutMs) ? command.timeoutMs : RETRY_MS_MAX, signal: context.signal },
  );
  const { error, stdout, stderr } = ending;
  const verdict = await verdictOn({ object: null, error, stdout, stderr }, command, context).catch((cause: unknown) => {
    throw new Error(`${describeEnding(command, ending)}\n${messageOf(cause)}`, { cause });
  });
  if (verdict.ok) return verdict.outputs;
  const check = section(`Its check failed ${DIFF_LEGEND}:`, verdict.diff, Infinity);
  throw new Error([describeEnding(command, ending), ...check].join('\n'));
}

/** Runs a suite's commands. @throws Error at the first failure */
export async function runCommands(commands: readonly Command[], options: RunOptions): Promise<void> {
  for (const command of commands) await runCommand(command, { ...options, bindings: {} });
}

/** Runs an assert's commands once. @returns the first failure, if any */
export async function checkCommands(commands: readonly Command[], leftMs: number, context: Context): Promise<string[]> {
  const timeoutMs = Math.max(leftMs, ATTEMPT_MS_MIN);
  for (const command of commands) {
    const done = new AbortController();
    const own = { ...context, log: undefined, signal: AbortSignal.any([context.signal, done.signal]) };
    const ending = await execute({ ...command, timeoutMs }, own).finally(() => done.abort());
    if (ending.error !== null) return [describeEnding(command, ending)];
  }
  return [];
}
