/** The steps of a start that `naru up` and `naru join` share. */
import { join } from 'node:path';
import { RefusedError } from '../../base/errors.ts';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import { describeOverlaps, refuseRangesOfOthers } from '../../host/network/route-overlaps.ts';
import { describePortConflict, requireAddress } from '../../host/port-conflict.ts';
import { findLeftovers, killLeftovers } from '../../host/processes/process-table.ts';
import type { MachineSpec } from '../../spec/cluster-spec.ts';
import { files } from '../../spec/data-dir-layout.ts';
import { optionChanges } from '../../spec/option-changes.ts';
import { hideFromGit, protectNodeDirs, readOwnership } from '../../state/data-dir.ts';
import { describeFullDisk } from '../../state/disk-space.ts';
import { kindOf } from '../../state/saved-options.ts';
import { adoptVolumes, changeDiskVolumes } from '../../state/volume-directories.ts';
import { checkComponentFlags } from '../../supervisor/check-config.ts';
import { ControlClient } from '../../supervisor/control/control-client.ts';
import { isAfterHandover } from '../../supervisor/handover.ts';
import type { StartRequest } from '../backend.ts';

/** The result of a start if the supervisor already runs. `changes` are the options that the flags would have changed. */
export async function reportRunning(
  what: 'cluster' | 'node',
  { detach }: StartRequest,
  changes: readonly string[],
  context: CommandContext,
): Promise<number> {
  const { dataDir } = context;
  await new ControlClient(dataDir).refuseWhileStopping();
  context.print(`a ${what} is already running in ${dataDir}; see \`${commandLine('status', context)}\``);
  if (changes.length > 0)
    context.remark(
      [`not applied, because that needs \`${commandLine('down', context)}\` first:`, ...changes].join('\n  '),
    );
  return detach ? 0 : 1;
}

/** Whether this start takes over running processes or pods. They then need a supervisor, so `clearForStart` must not run. */
export const isTakingOver = async ({ adopt }: StartRequest, { dataDir, env }: CommandContext): Promise<boolean> =>
  adopt && (isAfterHandover(env) || (await findLeftovers(dataDir)).length > 0);

export interface Needs {
  /** The flag that has set an address of this host, and its value. */
  readonly address: Parameters<typeof requireAddress>;
  /** See `describePortConflict`. */
  readonly portBase: number | undefined;
  readonly otherPorts?: Parameters<typeof describePortConflict>[2];
}

/**
 * Kills the processes of an earlier supervisor, whose pods keep running, and checks the address, the disk, the routes and the ports.
 * @returns false after it has printed a port conflict
 */
export async function clearForStart(
  { processes, nodes }: MachineSpec,
  needs: Needs,
  { dataDir, print, remark }: CommandContext,
): Promise<boolean> {
  const leftovers = await killLeftovers(join(dataDir, files.processes));
  if (leftovers.length > 0) print(`killed processes left over from a previous run: ${leftovers.join(', ')}`);
  await requireAddress(...needs.address);
  const full = await describeFullDisk(dataDir);
  if (full !== undefined) throw new RefusedError(full);
  await refuseRangesOfOthers(nodes, dataDir);
  for (const line of await describeOverlaps(nodes)) remark(line);
  const taken = await describePortConflict(processes, needs.portBase, needs.otherPorts);
  if (taken !== undefined) print(taken);
  return taken === undefined;
}

/** Saves the options, unless a component rejects a new --extra-config value or `check` fails, and prints the changes. */
export async function commitOptions<T extends MachineSpec['options'] & Parameters<typeof optionChanges>[0]>(
  { options, processes, nodes }: MachineSpec & { readonly options: T },
  {
    before,
    check,
    save,
  }: {
    readonly before: T | undefined;
    readonly check?: () => Promise<void>;
    readonly save: (options: T) => Promise<void>;
  },
  context: CommandContext,
): Promise<void> {
  const added = options.extraConfig?.filter((each) => before?.extraConfig?.includes(each) !== true) ?? [];
  await checkComponentFlags(processes, added, context);
  await check?.();
  await changeDiskVolumes(before, options);
  if ((await readOwnership(context.dataDir)) === undefined)
    throw new RefusedError(`${context.dataDir} was deleted during the start`);
  await hideFromGit(context.dataDir);
  await save(options);
  for (const line of optionChanges(before ?? options, options)) context.print(`changed ${line}`);
  await protectNodeDirs(context.dataDir, processes);
  if (nodes.kind === 'host')
    await adoptVolumes(context.dataDir, kindOf(context.dataDir) === 'cluster' ? 'node-1' : 'node');
}
