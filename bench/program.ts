import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { componentEnvironment } from '../packages/naru/src/host/processes/component-command.ts';

const OUTPUT_CHARACTERS_KEPT = 4000;
const STOP_DEADLINE_MS = 10_000;

/** A running program that is measured. */
export interface Program {
  readonly child: ChildProcess;
  /** The end of what it said so far. */
  readonly output: () => string;
}

/** Starts a program, which ends with this process at the latest. */
export function startProgram(
  [program, ...args]: readonly [string, ...string[]],
  options: { readonly cwd?: string } = {},
): Program {
  const child = spawn(program, args, {
    ...options,
    stdio: ['ignore', 'pipe', 'pipe'],
    env: componentEnvironment(process.env),
  });
  let output = '';
  const note = (chunk: Buffer): void => {
    output = (output + chunk.toString()).slice(-OUTPUT_CHARACTERS_KEPT);
  };
  child.stdout.on('data', note);
  child.stderr.on('data', note);
  const endWithParent = (): boolean => child.kill('SIGKILL');
  process.once('exit', endWithParent);
  child.once('exit', () => process.off('exit', endWithParent));
  return { child, output: () => output };
}

/** Ends a program and waits until it is gone. By SIGTERM it ends in good order: ours write down what they have compiled. */
export async function endProgram({ child }: Program, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const exited = once(child, 'exit');
  child.kill(signal);
  const late = setTimeout(() => child.kill('SIGKILL'), STOP_DEADLINE_MS);
  await exited;
  clearTimeout(late);
}
