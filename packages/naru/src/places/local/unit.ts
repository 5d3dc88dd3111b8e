/** `naru service install`, `uninstall` and `print`. */
import type { CommandContext } from '../../base/terminal.ts';
import { findUnit } from '../../host/systemd/installed-unit.ts';
import { ServiceManager } from '../../host/systemd/service-manager.ts';
import { kindOf, refuseOtherUser } from '../../state/data-dir.ts';
import { ControlClient } from '../../supervisor/control/control-client.ts';
import { describeOutsideUnit, describeUnit, enableUnit, machineForUnit, refuseOtherUnits } from './enable-unit.ts';
import { joinMachine } from './join.ts';
import { up } from './up.ts';

async function install(context: CommandContext, timeoutMs: number): Promise<number> {
  const unit = await enableUnit(context);
  if (await unit.isActive()) return 0;
  const { dataDir } = unit.settings;
  const own = { ...context, dataDir };
  if (await new ControlClient(dataDir).isRunning()) {
    context.print(describeOutsideUnit(own));
    return 0;
  }
  const start = { detach: true, adopt: false, timeoutMs, chosen: {}, hostRuntime: {} };
  return await (kindOf(dataDir) === 'joined-node'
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
  const { options } = await machineForUnit(context.dataDir);
  context.stdout.write(await (await describeUnit(context)).text(options));
  return 0;
}

export const unitActions = { install, uninstall, print: printUnit } as const;
