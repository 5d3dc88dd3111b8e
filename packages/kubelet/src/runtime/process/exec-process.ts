import { spawn, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { messageOf, shellWord } from '@naru/component';
import { readProcessStat } from '@naru/node/processes';
import { RuntimeError } from '../../errors.ts';
import type { ExecProcess } from '../../runtime-service.ts';
import { killLeftovers } from './proc-stat.ts';
import { TerminalResizer } from './terminal-size.ts';
import { withoutBlocking, type Invocation } from './container-program.ts';
import type { VolumeAccess } from '../../volume/access/volume-access.ts';

/** A child process's exit code; 128 plus the signal number if it was killed, as in shells. */
export function exitCodeOf(code: number | null, signal: NodeJS.Signals | null): number {
  return code ?? (signal === null ? 1 : 128 + constants.signals[signal]);
}

/** Writes the TTY's path to a file, then execs the program. */
const TERMINAL_SCRIPT = 'tty >"$0"; stty sane; exec "$@"';

interface ExecOptions {
  readonly access: VolumeAccess;
  /** Path of util-linux's script(1), which allocates the TTY; undefined for no TTY. */
  readonly terminal: string | undefined;
  /** The directory for the file that holds the TTY's path. */
  readonly dir: string;
}

/**
 * Runs an exec command beside a container's main process, in a new session. Node.js cannot create a pty without a native module,
 * so script(1) creates one and connects it to the pipes. Rejects with a RuntimeError if the process fails to start.
 */
export async function startExec(
  { file, args, cwd, ...program }: Invocation,
  options: ExecOptions,
): Promise<ExecProcess> {
  const id = randomBytes(8).toString('hex');
  const ttyFile = join(options.dir, `tty-${id}`);
  const env: Record<string, string> = { ...program.env, NARU_EXEC: id };
  const { terminal, access } = options;
  let invocation: Invocation;
  if (terminal === undefined) invocation = { file, args, cwd, env };
  else {
    env['TERM'] ??= 'xterm';
    const line = ['exec', '/bin/sh', '-c', TERMINAL_SCRIPT, ttyFile, file, ...args].map(shellWord).join(' ');
    // script(1) runs its command with $SHELL.
    env['SHELL'] ??= '/bin/sh';
    invocation = {
      file: terminal,
      args: ['-q', '-e', '-f', '-c', line, '/dev/null'],
      cwd,
      env,
    };
  }
  const launch = withoutBlocking(access, invocation);
  const child = spawn(launch.file, launch.args, { cwd: launch.cwd, env: launch.env, detached: true });
  return await started(child, { id, ttyFile, hasTerminal: terminal !== undefined });
}

async function started(
  child: ChildProcess,
  options: { readonly id: string; readonly ttyFile: string; readonly hasTerminal: boolean },
): Promise<ExecProcess> {
  await new Promise<void>((resolve, reject) => {
    child.once('spawn', resolve);
    child.once('error', (error) => reject(new RuntimeError('start-failed', messageOf(error), { cause: error })));
  });
  const { stdin, stdout, stderr, pid } = child;
  if (stdin === null || stdout === null || stderr === null || pid === undefined)
    throw new RuntimeError('internal', 'the process has no pipes');
  const identity = readProcessStat(pid) ?? { pid, startTicks: 0 };
  // The process may exit before it has read all input.
  stdin.on('error', () => undefined);
  const exited = new Promise<number>((resolve) => {
    child.once('close', (code, signal) => {
      rmSync(options.ttyFile, { force: true });
      resolve(exitCodeOf(code, signal));
    });
  });
  const terminal = new TerminalResizer(options.ttyFile, () => child.exitCode !== null || child.signalCode !== null);
  return {
    stdin,
    stdout,
    stderr,
    exited,
    resize(size) {
      if (options.hasTerminal) terminal.resize(size);
    },
    kill() {
      killLeftovers(identity, `NARU_EXEC=${options.id}`);
      for (const stream of [stdin, stdout, stderr]) stream.destroy();
    },
  };
}
