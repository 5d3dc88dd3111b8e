/**
 * Cleans up after this process, however it ends. A shell waits for the end of a pipe, which the kernel closes even after SIGKILL.
 */
import { spawn, type ChildProcess, type IOType, type SpawnOptions } from 'node:child_process';
import type { Socket } from 'node:net';
import { REMOVE_TEMPORARY_SCRIPT } from './remove-tree.ts';

/** What happens to a guarded command when the pipe closes. `kill-group` includes its descendants. */
const endings = { terminate: 'kill $$', 'kill-group': 'kill -KILL 0' } as const;
type Ending = keyof typeof endings;

/**
 * A script that execs its arguments, with the pipe on descriptor 3. Each line on the pipe sends them SIGTERM. The outer subshell exits
 * at once, because a program such as HAProxy waits for all of its children.
 */
export const guardScript = (ending: Ending): string =>
  `({ while read -r _; do kill $$; done; ${endings[ending]}; } <&3 >/dev/null 2>&1 &); exec "$@" 3<&-`;

interface GuardOptions extends Pick<SpawnOptions, 'cwd' | 'env'> {
  readonly ending: Ending;
  /** Default: a pipe, like stdout. */
  readonly stderr?: IOType;
}

/** Runs a command in a new session, until this process ends or calls `endGuarded`. Only that call lets the result emit `close`. */
export function spawnGuarded(
  command: readonly string[],
  { ending, stderr = 'pipe', ...rest }: GuardOptions,
): ChildProcess {
  // The pipe is not stdin, which Node closes when the command exits. That would end a script's background processes.
  return spawn('/bin/sh', ['-c', guardScript(ending), 'naru', ...command], {
    ...rest,
    detached: true,
    stdio: ['ignore', 'pipe', stderr, 'pipe'],
  });
}

/** Ends the command, or what it has left behind. Its output can still be read. */
export function endGuarded(child: ChildProcess): void {
  child.stdio[3]?.destroy();
}

/** Deletes a temporary file or directory if this process ends before it disposes of the result. It does nothing without a shell. */
export function guardTemporary(path: string): Disposable {
  try {
    const guard = spawn('/bin/sh', ['-c', `read -r _; ${REMOVE_TEMPORARY_SCRIPT}`, 'naru', path], {
      detached: true,
      stdio: ['pipe', 'ignore', 'ignore'],
    });
    guard.on('error', () => undefined).unref();
    (guard.stdin as Socket).unref();
    return {
      [Symbol.dispose]() {
        if (guard.pid !== undefined) guard.kill('SIGKILL');
      },
    };
  } catch {
    // Node's permission model may forbid child processes.
    return { [Symbol.dispose]: () => undefined };
  }
}
