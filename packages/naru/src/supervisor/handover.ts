/** Replaces the supervisor's code with another version's. The process ID stays, so a terminal or a service manager notices nothing. */
import { until } from '@naru/component/poll';
import { runProgram } from '@naru/node';
import { otherProcesses, readProcessStat } from '@naru/node/processes';
import { RefusedError } from '../base/errors.ts';
import { findLeftovers } from '../host/processes/process-table.ts';
import { COMPACT } from './processes/compact-process.ts';
import { adoptedHandle, STOP_GRACE_MS, terminate } from './processes/process-handle.ts';

/** The body of `POST /handover`. The new version writes it, and all earlier ones must understand it. */
export interface Successor {
  /** The absolute paths of Node and of the naru command. */
  readonly program: readonly string[];
  readonly args: readonly string[];
}

const VERSION_TIMEOUT_MS = 50_000;
const COMMANDS_WAIT_MS = 5000;
const COMMANDS_POLL_MS = 50;
/** The environment variable that holds the PID of a supervisor after its handover. */
const HANDOVER_PID = 'NARU_HANDOVER_PID';

/**
 * Node cannot reap the children from before an exec. The shell reaps those that have exited while it waits for `pwd`, which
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
  await runProgram(file, [...rest, '--version'], { env, cwd: '/', timeoutMs: VERSION_TIMEOUT_MS }).catch(
    (cause: Error) => {
      throw new RefusedError(`the supervisor cannot run the new version: ${cause.message.trim()}`, { cause });
    },
  );
}

/** Waits a limited time for the commands that this supervisor runs, such as an image import, which an exec would turn into zombies. */
export async function waitForCommands(dataDir: string): Promise<void> {
  const areDone = async (): Promise<boolean> => {
    const supervised = new Set((await findLeftovers(dataDir)).map(({ pid }) => pid));
    return !otherProcesses().some(({ pid, parent }) => parent === process.pid && !supervised.has(pid));
  };
  await until(areDone, COMMANDS_WAIT_MS, { intervalMs: COMMANDS_POLL_MS });
}

/** Does not return. */
export function execSuccessor({ program, args }: Successor, env: NodeJS.ProcessEnv): void {
  const marked = { ...env, [HANDOVER_PID]: String(process.pid) };
  process.execve?.('/bin/sh', ['sh', '-c', SCRIPT, 'sh', ...program, ...args], marked);
}

/** Whether this process has replaced a supervisor, whose pods may be running although none of its processes is. */
export const isAfterHandover = (env: NodeJS.ProcessEnv): boolean => env[HANDOVER_PID] === String(process.pid);

/**
 * After the handover of a compact cluster, stops its processes and execs `self` to reap them. A handover at the end of the upgrade
 * would restart the compact process a second time. Returns in every other case, and if `signal` aborts.
 */
export async function reapCompactCluster(
  dataDir: string,
  self: Successor,
  { env, signal }: { readonly env: NodeJS.ProcessEnv; readonly signal: AbortSignal },
): Promise<void> {
  const records = await findLeftovers(dataDir);
  const compact = records.find(({ name }) => name === COMPACT);
  if (compact === undefined || readProcessStat(compact.pid)?.parent !== process.pid) return;
  await waitForCommands(dataDir);
  // The table lists a node's containerd before its kubelet. The API stops last, which keeps its outage short.
  for (const each of [...records.filter((record) => record !== compact).toReversed(), compact])
    await terminate(adoptedHandle(each), STOP_GRACE_MS);
  if (!signal.aborted) execSuccessor(self, env);
}
