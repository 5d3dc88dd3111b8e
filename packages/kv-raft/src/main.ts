import { messageOf, runMain, UsageError } from '@naru/component';
import { offlineCommands, type OfflineCommand } from './offline-commands.ts';
import { program } from './program.ts';

async function runOffline(name: string, command: OfflineCommand, argv: readonly string[]): Promise<void> {
  try {
    await command(argv, (line) => process.stdout.write(`${line}\n`));
  } catch (error) {
    process.stderr.write(`kv-raft ${name}: ${messageOf(error)}\n`);
    process.exit(error instanceof UsageError ? 2 : 1);
  }
  process.exit(0);
}

const [subcommand = '', ...rest] = process.argv.slice(2);
const offline = offlineCommands.get(subcommand);
if (offline === undefined) void runMain(program);
else void runOffline(subcommand, offline, rest);
