import { composeCommands, machineCommands, type StoreCommands } from '../store/store-advice.ts';
import type { Topology } from '../topology.ts';
import type { CommandContext } from './command.ts';
import { commandLine } from './supervise.ts';

/** The store repair commands to suggest to the user, in their `naru` or Docker Compose form. */
export function storeCommands({ volume, options }: Topology, context: CommandContext): StoreCommands {
  if (volume !== undefined) return composeCommands;
  const local = machineCommands((each) => commandLine(each, options.dataDir, context));
  const logs = (name: string): string => {
    const machine = options.machines?.others.find(({ members }) => members.some((each) => each.name === name));
    return machine === undefined ? local.logs(name) : `naru logs ${name}, on ${machine.name} (${machine.address})`;
  };
  return { ...local, logs };
}
