/** A running process: a child of this supervisor, or one that it has adopted from an earlier supervisor. */
import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync } from 'node:fs';
import { constants } from 'node:os';
import { openLog } from '@naru/component';
import { describeExit } from '@naru/node';
import { sendSignal } from '@naru/node/processes';
import { isRunning, zombieStatus, type ProcessRecord } from '../../host/processes/process-table.ts';

export interface ProcessHandle {
  /** Undefined if the process could not be spawned. */
  readonly pid: number | undefined;
  /** Resolves with a description of the exit. */
  readonly exited: Promise<string>;
  /** @returns whether the signal was sent */
  kill(signal: NodeJS.Signals): boolean;
  /** Lets this process exit while the other one runs. */
  unref(): void;
}

/** How long a process may take to exit after SIGTERM. */
export const STOP_GRACE_MS = 10_000;
const IDLE_POLL_MS = 500;
const EXITING_POLL_MS = 20;

export interface SpawnOptions {
  /** The program and its arguments. */
  readonly command: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  readonly cwd?: string;
  readonly logFile: string;
  readonly hasIpc?: boolean;
}

/** Spawns a process in its own process group, so that Ctrl-C reaches only the supervisor, which then shuts down in order. */
export function spawnLogged({ command, env, cwd, logFile, hasIpc = false }: SpawnOptions): ChildProcess {
  const log = openLog(logFile) ?? 'ignore';
  const [program = '', ...args] = command;
  const child = spawn(program, args, {
    cwd,
    env,
    stdio: ['ignore', log, log, ...(hasIpc ? ['ipc' as const] : [])],
    detached: true,
  });
  if (log !== 'ignore') closeSync(log);
  return child;
}

export function childHandle(child: ChildProcess): ProcessHandle {
  return {
    pid: child.pid,
    exited: describeExit(child, 'exit'),
    kill: (signal) => child.kill(signal),
    unref: () => child.unref(),
  };
}

function describeWaitStatus(status: number | undefined): string {
  if (status === undefined) return 'exit status unknown';
  const signal = Object.entries(constants.signals).find(([, number]) => number === (status & 0x7f));
  return signal?.[0] ?? `exit status ${status >> 8}`;
}

/**
 * Node can wait only for processes that it has spawned, so an adopted one is polled. Its exit status is known only after a handover.
 * It then stays a zombie until the next handover, so there is at most one for each supervised process.
 */
export function adoptedHandle(record: ProcessRecord): ProcessHandle {
  const { promise: exited, resolve } = Promise.withResolvers<string>();
  const poll = (): void => {
    if (isRunning(record)) return;
    clearInterval(timer);
    resolve(describeWaitStatus(zombieStatus(process.pid, record.pid)));
  };
  let timer = setInterval(poll, IDLE_POLL_MS);
  return {
    pid: record.pid,
    exited,
    kill(signal) {
      if (signal === 'SIGTERM' || signal === 'SIGKILL') {
        clearInterval(timer);
        timer = setInterval(poll, EXITING_POLL_MS);
      }
      return isRunning(record) && sendSignal(record.pid, signal);
    },
    unref: () => clearInterval(timer),
  };
}

/** Sends SIGTERM, then SIGKILL after `graceMs`, and waits for the exit. */
export async function terminate(handle: ProcessHandle, graceMs: number): Promise<void> {
  const timer = setTimeout(() => handle.kill('SIGKILL'), graceMs);
  // A paused process would not handle SIGTERM.
  handle.kill('SIGCONT');
  handle.kill('SIGTERM');
  await handle.exited;
  clearTimeout(timer);
}
