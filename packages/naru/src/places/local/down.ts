import { existsSync } from 'node:fs';
import { until } from '@naru/component/poll';
import { mountsBelow, unmountBelow } from '@naru/node';
import { NotRunningError, RefusedError } from '../../base/errors.ts';
import { followStopLimits, SECOND_CTRL_C } from '../../base/stop-signals.ts';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import { volumeDirectories } from '../../host/processes/node-cleanup.ts';
import { processStartTime } from '../../host/processes/process-table.ts';
import { findUnit } from '../../host/systemd/installed-unit.ts';
import { lastGoodMachine } from '../../machine/saved-machine.ts';
import { describeFullDisk } from '../../state/disk-space.ts';
import { ControlClient } from '../../supervisor/control/control-client.ts';
import { lockDataDir } from '../../supervisor/data-dir-lock.ts';
import { endDeletedCluster } from '../../supervisor/deleted-data-dir.ts';
import { stopLeftovers } from '../../supervisor/supervise.ts';
import { isInNamespaces } from '../rootless/namespace-processes.ts';
import { namespacesToEnter } from '../rootless/rootless-place.ts';

/** How long to wait for the supervisor to exit after its child processes have exited. */
const EXIT_TIMEOUT_MS = 120_000;
const POLL_MS = 50;
/** After this long, `naru down` prints a hint on how to shorten the shutdown. */
const HINT_MS = 6000;

/** Requests a shutdown and waits for the supervisor's process to exit. @returns the shutdown errors */
async function stopSupervisor(
  client: ControlClient,
  graceMs: number | undefined,
  context: CommandContext,
): Promise<readonly string[]> {
  const { supervisorPid } = await client.status();
  const startTime = await processStartTime(supervisorPid);
  followStopLimits(context, (ms) => void client.stop(ms).catch(() => undefined));
  const errors = await client.stopAndFollow(graceMs, context.print);
  const hasExited = async () => startTime === undefined || (await processStartTime(supervisorPid)) !== startTime;
  if (await until(hasExited, EXIT_TIMEOUT_MS, { intervalMs: POLL_MS })) return errors;
  throw new Error(`timed out waiting for the supervisor (pid ${supervisorPid}) to exit`);
}

/** Stops the data directory's systemd unit, which would otherwise restart a supervisor that failed. @returns whether it was active */
export async function stopUnit({ dataDir, env, remark }: CommandContext): Promise<boolean> {
  try {
    return (await (await findUnit(dataDir, env))?.stop()) === true;
  } catch (error) {
    remark(`warning: ${(error as Error).message}`);
    return false;
  }
}

/**
 * Stops everything that runs from a data directory, even if its supervisor was killed or an earlier shutdown failed.
 * @returns an error message for each remaining process or mount; undefined if there was nothing to stop
 */
export async function stopMachine(
  graceMs: number | undefined,
  context: CommandContext,
): Promise<readonly string[] | undefined> {
  const { dataDir } = context;
  const wasDeleted = await endDeletedCluster(dataDir);
  const client = new ControlClient(dataDir);
  // In the namespaces of a cluster without root, the command that started this one holds the lock.
  const tryLock = async (): Promise<AsyncDisposable | undefined> =>
    isInNamespaces(context.env) || !existsSync(dataDir) ? new AsyncDisposableStack() : await lockDataDir(dataDir);
  await using first = await tryLock();
  const ofSupervisor = first === undefined ? await stopSupervisor(client, graceMs, context) : undefined;
  const wasUnitActive = await stopUnit(context);
  await using second = first === undefined ? await tryLock() : undefined;
  // Another command has started the cluster again, or is cleaning up.
  if ((first ?? second) === undefined) return ofSupervisor;
  const machine = await lastGoodMachine(dataDir);
  const namespaces = namespacesToEnter(machine?.place, context.env);
  if (namespaces !== undefined) {
    const ofNamespaces = await namespaces.stop(graceMs, context);
    return ofNamespaces === undefined ? ofSupervisor : [...(ofSupervisor ?? []), ...ofNamespaces];
  }
  if (ofSupervisor !== undefined && ofSupervisor.length > 0) return ofSupervisor;
  if (machine === undefined) return ofSupervisor ?? (wasDeleted ? [] : undefined);
  const ofPods = ofSupervisor ?? (await stopLeftovers(machine, graceMs, context));
  const mounted = volumeDirectories(machine.processes).filter((each) => mountsBelow(each).length > 0);
  try {
    // Release even after a clean shutdown: the supervisor cannot report a failure of this last step.
    const hasReleased = await machine.nodes.openHost(context).release();
    if (ofPods !== undefined) return ofPods;
    // If this data directory is a copy, a kubelet root directory outside it may still be in use by the original cluster.
    const own = mounted.filter((each) => hasReleased || each.startsWith(`${dataDir}/`));
    for (const each of own) unmountBelow(each);
    return wasUnitActive || hasReleased || own.length > 0 ? [] : undefined;
  } catch (error) {
    return [...(ofPods ?? []), (error as Error).message.trim()];
  }
}

export async function down(graceMs: number | undefined, context: CommandContext): Promise<void> {
  const { dataDir } = context;
  if (isInNamespaces(context.env)) {
    // `stopNamespaces` runs this command, removes whatever it leaves, and reports the outcome.
    for (const error of (await stopMachine(graceMs, context)) ?? []) context.remark(error);
    return;
  }
  context.signal.addEventListener('abort', () => context.remark(SECOND_CTRL_C));
  const full = await describeFullDisk(dataDir);
  if (full !== undefined) context.remark(full);
  const shorter = commandLine('down --grace-period 5s', context);
  const hint = setTimeout(() => context.remark(`to shorten the wait: ${shorter}`), HINT_MS);
  if (graceMs !== undefined) clearTimeout(hint);
  const errors = await stopMachine(graceMs, context).finally(() => clearTimeout(hint));
  if (errors === undefined) throw new NotRunningError(`no cluster is running in ${dataDir}`);
  if (errors.length > 0) {
    throw new RefusedError(
      `failed to stop the cluster completely:\n  ${errors.join('\n  ')}\nFix the cause and run \`naru down\` again.`,
    );
  }
  context.print('stopped');
}
