/** Replaces the supervisor's code with another version's. The process ID stays, so a terminal or a service manager notices nothing. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { RefusedError } from '../errors.ts';

/** The body of `POST /handover`. The new version writes it, and all earlier ones must understand it. */
export interface Successor {
  /** The absolute paths of Node and of the naru command. */
  readonly program: readonly string[];
  readonly args: readonly string[];
}

const VERSION_TIMEOUT_MS = 50_000;

/**
 * Node cannot reap the children from before an exec. The shell reaps those of the previous handover while it waits for `pwd`, which
 * fails if the installation of the new version has deleted the working directory.
 */
const SCRIPT = 'env pwd -P >/dev/null 2>&1 || cd /; exec "$@"';

export function isSuccessor(value: unknown): value is Successor {
  const { program, args } = (value ?? {}) as Partial<Successor>;
  const isWord = (each: unknown): boolean => typeof each === 'string' && !each.includes('\0');
  return [program, args].every((each) => Array.isArray(each) && each.length > 0 && each.every(isWord));
}

/** @throws RefusedError unless the successor runs as this user, in this environment */
export async function checkSuccessor({ program }: Successor, env: NodeJS.ProcessEnv): Promise<void> {
  const [file = '', ...rest] = program;
  await promisify(execFile)(file, [...rest, '--version'], { env, cwd: '/', timeout: VERSION_TIMEOUT_MS }).catch(
    (cause: Error) => {
      throw new RefusedError(`the supervisor cannot run the new version: ${cause.message.trim()}`, { cause });
    },
  );
}

/** Does not return. */
export function execSuccessor({ program, args }: Successor, env: NodeJS.ProcessEnv): void {
  process.execve?.('/bin/sh', ['sh', '-c', SCRIPT, 'sh', ...program, ...args], env);
}
