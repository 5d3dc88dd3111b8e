/** `naru service install`, `uninstall` and `print`. */
import { existsSync } from 'node:fs';
import { delimiter, isAbsolute, join } from 'node:path';
import { UsageError } from '@naru/component';
import { withSystemPath } from '@naru/node';
import { RefusedError } from '../../base/errors.ts';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import { currentUnitText, findUnit, InstalledUnit } from '../../host/systemd/installed-unit.ts';
import { ServiceManager } from '../../host/systemd/service-manager.ts';
import { settingsOf, startsDataDir, unitName, type UnitSettings } from '../../host/systemd/unit-file.ts';
import { savedMachine } from '../../machine/saved-machine.ts';
import { kindOf, refuseOtherUser } from '../../state/data-dir.ts';
import { ControlClient } from '../../supervisor/control/control-client.ts';
import { joinMachine } from './join.ts';
import { up } from './up.ts';

/** The caller's PATH, without the directories that only make sense for one command. */
function unitPath(env: NodeJS.ProcessEnv): string {
  return (withSystemPath(env)['PATH'] ?? '')
    .split(delimiter)
    .filter((each) => isAbsolute(each) && !/\/(?:node_modules\/\.bin|node-gyp-bin)$/u.test(each))
    .join(delimiter);
}

/** @throws UsageError unless the data directory has a cluster or a joined node that a unit of the current user can run */
async function checkDataDir(dataDir: string): Promise<void> {
  await refuseOtherUser(dataDir);
  if (kindOf(dataDir) === undefined)
    throw new UsageError(`no cluster found in ${dataDir}; run \`naru up\` or \`naru join\` first`);
  if ((await savedMachine(dataDir)).place.namespaces !== undefined)
    throw new UsageError(
      'a unit cannot run --runtime containerd without root; create the cluster with sudo, or with --runtime process or docker',
    );
}

/** The settings for the data directory's unit. An existing unit keeps its name and the directory's path. */
async function describeUnit({
  dataDir,
  env,
}: CommandContext): Promise<{ readonly name: string; readonly settings: UnitSettings }> {
  await checkDataDir(dataDir);
  const existing = await findUnit(dataDir, env);
  return {
    name: existing?.name ?? unitName(dataDir),
    settings: { dataDir: existing?.settings.dataDir ?? dataDir, path: unitPath(env) },
  };
}

/** @throws RefusedError if a unit that naru does not manage starts this data directory, or has this name */
async function refuseOtherUnits(manager: ServiceManager, dataDir: string, name?: string): Promise<void> {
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

async function install(context: CommandContext, timeoutMs: number): Promise<number> {
  const { env, print } = context;
  const { name, settings } = await describeUnit(context);
  const { dataDir } = settings;
  const manager = new ServiceManager(env);
  await manager.requireRunning();
  await refuseOtherUnits(manager, dataDir, name);
  const unit = new InstalledUnit(manager, name, settings);
  const hasChanged = await unit.refresh();
  await unit.enable();
  print(hasChanged ? `installed and enabled ${unit.file}` : `${unit.file} is up to date and enabled`);
  for (const line of remainingSteps(manager, name, env)) print(line);
  if (await unit.isActive()) return 0;
  const isNode = kindOf(dataDir) === 'joined-node';
  const own = { ...context, dataDir };
  if (await new ControlClient(dataDir).isRunning()) {
    const commands = ['down', `${isNode ? 'join' : 'up'} --detach`].map((each) => commandLine(each, own));
    print(
      `The ${isNode ? 'node' : 'cluster'} is running outside the unit, so systemd neither restarts it nor waits for its pods at shutdown.\n` +
        `To restart it in the unit, with its pods: ${commands.join(' && ')}`,
    );
    return 0;
  }
  const start = { detach: true, adopt: false, timeoutMs, chosen: {}, hostRuntime: {} };
  return await (isNode
    ? joinMachine({ ...start, forControlPlane: false, rowOptions: {} }, own)
    : up({ ...start, existing: true }, own));
}

async function uninstall(context: CommandContext): Promise<number> {
  const { dataDir } = context;
  const unit = await findUnit(dataDir, context.env);
  if (unit === undefined) {
    await refuseOtherUser(dataDir);
    await refuseOtherUnits(new ServiceManager(context.env), dataDir);
    context.print(`no unit is installed for ${dataDir}`);
    return 0;
  }
  // Without its file, a running unit would lose the settings that let pods terminate gracefully.
  if (await unit.stop()) context.print(`stopped ${unit.name}`);
  await unit.remove();
  context.print(`removed ${unit.file}; the data is kept`);
  return 0;
}

async function printUnit(context: CommandContext): Promise<number> {
  const { settings } = await describeUnit(context);
  context.stdout.write(currentUnitText(settings, new ServiceManager(context.env).scope));
  return 0;
}

export const unitActions = { install, uninstall, print: printUnit } as const;
