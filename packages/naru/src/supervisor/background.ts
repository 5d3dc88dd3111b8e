/** Starts a supervisor in the background: as a detached process, or through its systemd unit. */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFile, truncate, writeFile } from 'node:fs/promises';
import { RefusedError } from '../base/errors.ts';
import { commandFile } from '../base/installation.ts';
import { commandLine, type CommandContext } from '../base/terminal.ts';
import { componentCommand, mallocSettings } from '../host/processes/component-command.ts';
import { findUnit, type InstalledUnit } from '../host/systemd/installed-unit.ts';
import { savedMachine } from '../machine/saved-machine.ts';
import { startCommandOf } from '../state/data-dir.ts';
import { logFileOf, prepareLogs, SUPERVISOR_LOG } from '../state/log-files.ts';
import { ControlClient } from './control/control-client.ts';
import { spawnLogged } from './processes/process-handle.ts';
import { showProgress, supervisorProgress, type Supervised } from './progress.ts';
import type { ClusterStatus } from './supervisor.ts';

const LOG_TAIL_LINES = 20;
/** The status until the supervisor answers. */
const starting: ClusterStatus = { supervisorPid: 0, ready: false, readyNodes: 0, processes: [] };

const supervisorLog = (dataDir: string): string => logFileOf(dataDir, SUPERVISOR_LOG);

/** The error for a detached supervisor that exited during startup, with the end of its log. */
async function supervisorExited(dataDir: string, exit: string): Promise<RefusedError> {
  const log = await readFile(supervisorLog(dataDir), 'utf8').catch(() => '');
  const tail = log
    .split('\n')
    .filter((line) => line.trim() !== '')
    .slice(-LOG_TAIL_LINES);
  return new RefusedError([`the supervisor exited (${exit}); see ${supervisorLog(dataDir)}`, ...tail].join('\n  '));
}

/** The arguments of the naru command that supervises a prepared data directory. */
export const supervisorArgs = (dataDir: string, timeoutMs: number): readonly string[] => [
  ...startCommandOf(dataDir),
  `--data-dir=${dataDir}`,
  `--timeout=${timeoutMs}ms`,
];

/** Runs `naru ARGS…` after `launcher` as a detached process that writes to the supervisor's log. */
export async function spawnSupervisor(
  args: readonly string[],
  { dataDir, env }: CommandContext,
  launcher: readonly string[] = [],
): Promise<ChildProcess> {
  await prepareLogs(dataDir, [SUPERVISOR_LOG]);
  await truncate(supervisorLog(dataDir)).catch(() => undefined);
  const command = [...launcher, process.execPath, commandFile, ...args];
  const child = spawnLogged({ command, env: { ...mallocSettings, ...env }, logFile: supervisorLog(dataDir) });
  child.unref();
  return child;
}

/**
 * Starts the supervisor as a detached process, or starts the data directory's systemd unit, and waits for readiness.
 * @param launcher a program, with its arguments, that runs the supervisor
 * @returns the cluster's status, or undefined on timeout
 */
export async function superviseInBackground(
  supervised: Supervised,
  context: CommandContext,
  launcher: readonly string[] = [],
): Promise<ClusterStatus | undefined> {
  const { dataDir } = context;
  // Build the bundles in the foreground, where the user sees the progress.
  await componentCommand(context.print);
  if (context.signal.aborted) return undefined;
  const unit = await findUnit(dataDir, context.env);
  if (unit !== undefined) return await startUnit(unit, supervised, context);
  const child = await spawnSupervisor(supervisorArgs(dataDir, supervised.timeoutMs), context, launcher);
  let exit: string | undefined;
  child.once('exit', (code, signal) => (exit = signal ?? `exit status ${code}`));
  const client = new ControlClient(dataDir);
  let printed = 0;
  const status = async (): Promise<ClusterStatus> => {
    // A concurrent start may have won the lock, and its supervisor will do.
    if (exit !== undefined && !(await client.isRunning())) throw await supervisorExited(dataDir, exit);
    const now = await client.status().catch(() => starting);
    for (const text of now.notices?.slice(printed) ?? []) {
      context.print(text);
      printed++;
    }
    return now;
  };
  const ready = await showProgress(supervisorProgress(status, context), supervised, context);
  if (ready !== undefined) return ready;
  if (!context.signal.aborted && (await supervised.keepsWaiting?.()) === true) return undefined;
  // Fall back to SIGTERM, because the control socket may not be listening yet.
  if (exit === undefined) await client.stopAndFollow(undefined, () => undefined).catch(() => child.kill('SIGTERM'));
  // The next command must not find a cluster that is still stopping.
  child.ref();
  if (exit === undefined) await once(child, 'exit');
  return undefined;
}

/**
 * Starts a supervisor in the background through its unit, with this installation of naru.
 * @returns its status, or undefined if it is not ready in time; it then keeps running
 * @throws RefusedError if it exits first
 */
async function startUnit(
  unit: InstalledUnit,
  supervised: Supervised,
  context: CommandContext,
): Promise<ClusterStatus | undefined> {
  const { print } = context;
  const { dataDir } = unit.settings;
  if (await unit.refresh((await savedMachine(dataDir)).options)) print(`updated ${unit.file}`);
  print(`starting ${unit.name}`);
  await prepareLogs(dataDir, [SUPERVISOR_LOG]);
  const pointer = `systemd runs the supervisor: ${unit.journalCommand}\n`;
  await writeFile(logFileOf(dataDir, SUPERVISOR_LOG), pointer, { mode: 0o600 });
  const advice = `systemd keeps trying until \`${commandLine('down', context)}\`; see \`${unit.journalCommand}\``;
  const waiting = new AbortController();
  let failure: Error | undefined;
  const started = unit.start(waiting.signal).catch((error: Error) => void (failure = error));
  const client = new ControlClient(dataDir);
  try {
    const status = async (): Promise<ClusterStatus> => {
      if (failure === undefined) return await client.status().catch(() => starting);
      const willRetry = await unit.isActive().catch(() => false);
      throw new RefusedError(willRetry ? `${unit.name} failed to start; ${advice}` : failure.message);
    };
    const ready = await showProgress(supervisorProgress(status, context), supervised, context);
    if (ready === undefined) print(advice);
    return ready;
  } finally {
    waiting.abort();
    await started;
  }
}
