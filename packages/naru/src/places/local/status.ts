/** `naru status` for the processes of a supervisor. */
import { NotRunningError } from '../../base/errors.ts';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import { findLeftovers } from '../../host/processes/process-table.ts';
import { lastGoodCluster, savedMachine } from '../../machine/saved-machine.ts';
import { savedRefusal } from '../../membership/control-plane/machine-agreement.ts';
import { startCommandOf } from '../../state/data-dir.ts';
import { describeFullDisk } from '../../state/disk-space.ts';
import { ControlClient } from '../../supervisor/control/control-client.ts';
import { describeLockHolder, findLockHolder } from '../../supervisor/data-dir-lock.ts';
import { supervisedSource } from '../../supervisor/status/supervised-source.ts';
import type { ClusterStatus } from '../../supervisor/supervisor.ts';
import { printStatus } from '../operations/status.ts';

/** How long the supervisor may take to answer. */
const ANSWER_WAIT_MS = 20_000;

/** @throws NotRunningError, with the cause if it is known, unless the supervisor answers */
async function askSupervisor(context: CommandContext): Promise<ClusterStatus> {
  const { dataDir } = context;
  try {
    return await new ControlClient(dataDir).status(ANSWER_WAIT_MS);
  } catch (cause) {
    const pid = await findLockHolder(dataDir);
    if (pid !== undefined) throw new NotRunningError(describeLockHolder(dataDir, pid), { cause });
    if (!(cause instanceof NotRunningError)) throw cause;
    const { length } = await findLeftovers(dataDir);
    const start = commandLine(startCommandOf(dataDir)[0], context);
    const left = `the supervisor has exited, but ${length} of its processes still run; \`${start}\` restarts them, and \`naru down\` stops them`;
    const controlPlane = await lastGoodCluster(dataDir);
    const refusal = controlPlane && (await savedRefusal(controlPlane.options));
    const lines = [cause.message, length === 0 ? undefined : left, refusal, await describeFullDisk(dataDir)];
    throw new NotRunningError(lines.filter((each) => each !== undefined).join('\n'), { cause });
  }
}

/** @returns whether the machine is free of faults */
export async function status(context: CommandContext): Promise<boolean> {
  const supervisor = await askSupervisor(context);
  const machine = await savedMachine(context.dataDir);
  return await printStatus(machine, supervisedSource(machine, supervisor), context);
}
