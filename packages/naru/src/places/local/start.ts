/** The start of a machine, for `naru up` and `naru join`. */
import { join } from 'node:path';
import { RefusedError } from '../../base/errors.ts';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import { describeOverlaps, refuseRangesOfOthers } from '../../host/network/route-overlaps.ts';
import { describePortConflict, requireAddress } from '../../host/port-conflict.ts';
import { findLeftovers, killLeftovers } from '../../host/processes/process-table.ts';
import type { Machine } from '../../machine/machine.ts';
import { optionChanges } from '../../machine/option-changes.ts';
import { saveMachine } from '../../machine/saved-machine.ts';
import { files } from '../../spec/data-dir-layout.ts';
import { hideFromGit, protectNodeDirs, readOwnership } from '../../state/data-dir.ts';
import { describeFullDisk } from '../../state/disk-space.ts';
import { changeDiskVolumes } from '../../state/volume-directories.ts';
import { superviseInBackground, supervisorArgs } from '../../supervisor/background.ts';
import { checkComponentFlags } from '../../supervisor/check-config.ts';
import { ControlClient } from '../../supervisor/control/control-client.ts';
import { isAfterHandover } from '../../supervisor/handover.ts';
import { controlPlanePatience } from '../../supervisor/services/control-plane-services.ts';
import { workerServices } from '../../supervisor/services/worker-services.ts';
import { superviseMachine } from '../../supervisor/supervise.ts';
import type { ClusterStatus } from '../../supervisor/supervisor.ts';
import type { StartRequest } from '../backend.ts';
import type { UserNamespaces } from '../place.ts';
import { runLaunched } from '../rootless/rootlesskit.ts';
import { describeOutsideUnit, enableUnit } from './enable-unit.ts';

/** The result of a start if the supervisor already runs. `changes` are the options that the flags would have changed. */
export async function reportRunning(
  what: 'cluster' | 'node',
  { detach, startsAtBoot }: StartRequest,
  changes: readonly string[],
  context: CommandContext,
): Promise<number> {
  const { dataDir } = context;
  await new ControlClient(dataDir).refuseWhileStopping();
  context.print(`a ${what} is already running in ${dataDir}; see \`${commandLine('status', context)}\``);
  if (startsAtBoot === true && !(await (await enableUnit(context)).isActive()))
    context.print(describeOutsideUnit(context));
  if (changes.length > 0)
    context.remark(
      [`not applied, because that needs \`${commandLine('down', context)}\` first:`, ...changes].join('\n  '),
    );
  return detach ? 0 : 1;
}

/** Saves the options, unless a component rejects a new --extra-config value or a step fails, and prints the changes. */
export async function commitOptions(
  machine: Machine,
  before: Machine | undefined,
  context: CommandContext,
  steps: { readonly check?: () => Promise<void>; readonly beforeSave?: () => Promise<void> } = {},
): Promise<void> {
  const { options, processes, nodes } = machine;
  const added = options.extraConfig?.filter((each) => before?.options.extraConfig?.includes(each) !== true) ?? [];
  await checkComponentFlags(processes, added, context);
  await steps.check?.();
  await changeDiskVolumes(before?.options, options);
  if ((await readOwnership(context.dataDir)) === undefined)
    throw new RefusedError(`${context.dataDir} was deleted during the start`);
  await hideFromGit(context.dataDir);
  await steps.beforeSave?.();
  await saveMachine(machine);
  for (const line of optionChanges((before ?? machine).options, options)) context.print(`changed ${line}`);
  await protectNodeDirs(context.dataDir, processes);
  await nodes.openHost(context).adoptVolumes?.();
}

export interface Start {
  readonly request: StartRequest;
  /** The data directory's lock. */
  readonly lock: AsyncDisposable;
  /** The flag that has set an address of this host, and its value. */
  readonly address: Parameters<typeof requireAddress>;
  /** Set for a new cluster, which may still choose another. */
  readonly portBase?: number | undefined;
  /** Set if the supervisor runs in namespaces that this start creates. */
  readonly namespaces?: {
    readonly ports: ReturnType<UserNamespaces['ports']>;
    readonly launcher: () => Promise<readonly string[]>;
  };
  /** Called once nothing is in the way. @param takesOver whether processes or pods of an earlier supervisor keep running */
  readonly prepare: (takesOver: boolean) => Promise<void>;
  /** Printed before the processes start. */
  readonly lines: readonly string[];
  /** Called when a supervisor in the background is ready. */
  readonly onDetached: (status: ClusterStatus) => void;
}

/**
 * Kills the processes of an earlier supervisor, whose pods keep running, and checks the address, the disk, the routes and the ports.
 * @returns false after it has printed a port conflict
 */
async function clearForStart({ processes, nodes }: Machine, start: Start, context: CommandContext): Promise<boolean> {
  const { dataDir, print, remark } = context;
  const leftovers = await killLeftovers(join(dataDir, files.processes));
  if (leftovers.length > 0) print(`killed processes left over from a previous run: ${leftovers.join(', ')}`);
  await requireAddress(...start.address);
  const full = await describeFullDisk(dataDir);
  if (full !== undefined) throw new RefusedError(full);
  await refuseRangesOfOthers(nodes.routes, dataDir);
  for (const line of await describeOverlaps(nodes.routes)) remark(line);
  const taken = await describePortConflict(processes, start.portBase, start.namespaces?.ports);
  if (taken !== undefined) print(taken);
  return taken === undefined;
}

/** Starts the supervisor of a machine whose host has been checked. @returns the exit status */
export async function startMachine(machine: Machine, start: Start, context: CommandContext): Promise<number> {
  const { dataDir, env } = context;
  const { adopt, detach, timeoutMs, whenReady } = start.request;
  // Running processes or pods need a supervisor, so nothing may stop this start.
  const takesOver = adopt && (isAfterHandover(env) || (await findLeftovers(dataDir)).length > 0);
  if (!takesOver && !(await clearForStart(machine, start, context))) return 1;
  await start.prepare(takesOver);
  if (start.request.startsAtBoot === true) await enableUnit(context);
  const launcher = await start.namespaces?.launcher();
  // The supervisor is another process, and takes the lock itself.
  if (launcher !== undefined || detach) await start.lock[Symbol.asyncDispose]();
  if (launcher !== undefined && !detach) {
    const ofReady = whenReady === undefined ? [] : [`--when-ready=${whenReady}`];
    return await runLaunched(launcher, [...supervisorArgs(dataDir, timeoutMs), ...ofReady], context);
  }
  for (const line of start.lines) context.print(line);
  if (!detach) return await superviseMachine(machine, start.request, context);
  await using worker = machine.hasControlPlane ? undefined : workerServices(machine, context);
  const patience = machine.hasControlPlane ? controlPlanePatience(machine, context) : worker;
  const status = await superviseInBackground(
    { ...patience, processes: machine.processes, timeoutMs },
    context,
    launcher,
  );
  if (status !== undefined) start.onDetached(status);
  return status === undefined ? 1 : 0;
}
