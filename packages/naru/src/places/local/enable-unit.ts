/** Makes a machine start at boot. */
import { existsSync } from 'node:fs';
import { delimiter, isAbsolute, join } from 'node:path';
import { UsageError } from '@naru/component';
import { withSystemPath } from '@naru/node';
import { RefusedError } from '../../base/errors.ts';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import { findUnit, InstalledUnit } from '../../host/systemd/installed-unit.ts';
import { ServiceManager } from '../../host/systemd/service-manager.ts';
import { settingsOf, startsDataDir, unitName } from '../../host/systemd/unit-file.ts';
import type { Machine } from '../../machine/machine.ts';
import { savedMachine } from '../../machine/saved-machine.ts';
import { kindOf, refuseOtherUser } from '../../state/data-dir.ts';

/** The caller's PATH, without the directories that only make sense for one command. */
function unitPath(env: NodeJS.ProcessEnv): string {
  return (withSystemPath(env)['PATH'] ?? '')
    .split(delimiter)
    .filter((each) => isAbsolute(each) && !/\/(?:node_modules\/\.bin|node-gyp-bin)$/u.test(each))
    .join(delimiter);
}

/** @throws UsageError unless the data directory has a cluster or a joined node that a unit of the current user can run */
export async function machineForUnit(dataDir: string): Promise<Machine> {
  await refuseOtherUser(dataDir);
  if (kindOf(dataDir) === undefined)
    throw new UsageError(`no cluster found in ${dataDir}; run \`naru up\` or \`naru join\` first`);
  const machine = await savedMachine(dataDir);
  if (machine.place.namespaces !== undefined)
    throw new UsageError(
      'a unit cannot run --runtime containerd without root; create the cluster with sudo, or with --runtime process or docker',
    );
  return machine;
}

/** The data directory's unit, which need not be installed. An existing unit keeps its name and the directory's path. */
export async function describeUnit({ dataDir, env }: CommandContext): Promise<InstalledUnit> {
  const existing = await findUnit(dataDir, env);
  const settings = { dataDir: existing?.settings.dataDir ?? dataDir, path: unitPath(env) };
  return new InstalledUnit(new ServiceManager(env), existing?.name ?? unitName(dataDir), settings);
}

/** @throws RefusedError if a unit that naru does not manage starts this data directory, or has this name */
export async function refuseOtherUnits(manager: ServiceManager, dataDir: string, name?: string): Promise<void> {
  for (const each of await manager.services()) {
    const file = join(manager.unitDir, each.name);
    if (settingsOf(each.text) !== undefined) continue;
    if (startsDataDir(each.text, dataDir))
      throw new RefusedError(`${file} starts ${dataDir}, and naru does not manage it; disable and delete it yourself`);
    if (each.name === name)
      throw new RefusedError(`${file} exists, and naru does not manage it; unmask, rename or delete it first`);
  }
}

/** The manual steps that remain for the unit to behave like a command in this shell. */
function remainingSteps(manager: ServiceManager, name: string, env: NodeJS.ProcessEnv): readonly string[] {
  const steps: string[] = [];
  const lingers = env['USER'] !== undefined && existsSync(join('/var/lib/systemd/linger', env['USER']));
  if (manager.scope === 'user' && !lingers)
    steps.push('A user unit runs only while you are logged in. To start it at boot: loginctl enable-linger');
  const variables = Object.keys(env).filter((each) => /^(?:(?:https?|no)_proxy|NARU_STOP_TIMEOUT)$/iu.test(each));
  const edit = ['systemctl', ...manager.flags, 'edit', name].join(' ');
  if (variables.length > 0) steps.push(`The unit does not inherit ${variables.join(', ')}. To set variables: ${edit}`);
  return steps;
}

/** The check before a machine is created for a unit. @throws RefusedError if the unit could not be installed */
export async function requireUnit(context: CommandContext): Promise<void> {
  const manager = new ServiceManager(context.env);
  const { name, settings } = await describeUnit(context);
  await manager.requireRunning();
  await refuseOtherUnits(manager, settings.dataDir, name);
}

/** Writes and enables the unit of a data directory that has a machine. It does not start the unit. */
export async function enableUnit(context: CommandContext): Promise<InstalledUnit> {
  const { dataDir, env, print } = context;
  const { options } = await machineForUnit(dataDir);
  await requireUnit(context);
  const unit = await describeUnit(context);
  const hasChanged = await unit.refresh(options);
  await unit.enable();
  print(hasChanged ? `installed and enabled ${unit.file}` : `${unit.file} is up to date and enabled`);
  for (const line of remainingSteps(new ServiceManager(env), unit.name, env)) print(line);
  return unit;
}

export function describeOutsideUnit(context: CommandContext): string {
  const isNode = kindOf(context.dataDir) === 'joined-node';
  const commands = ['down', `${isNode ? 'join' : 'up'} --detach`].map((each) => commandLine(each, context));
  return (
    `The ${isNode ? 'node' : 'cluster'} is running outside the unit, so systemd neither restarts it nor waits for its pods at shutdown.\n` +
    `To restart it in the unit, with its pods: ${commands.join(' && ')}`
  );
}
