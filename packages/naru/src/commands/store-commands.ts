import { composeCommands, machineCommands, type StoreCommands } from '../store/store-advice.ts';
import type { Topology } from '../topology.ts';
import type { CommandContext } from './command.ts';
import { commandLine } from './supervise.ts';

/** The store repair commands to suggest to the user, in their `naru` or Docker Compose form. */
export function storeCommands({ volume, options }: Topology, context: CommandContext): StoreCommands {
  return volume === undefined
    ? machineCommands((each) => commandLine(each, options.dataDir, context))
    : composeCommands;
}
