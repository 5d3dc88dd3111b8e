import { messageOf, runMain, UsageError } from '@naru/component';
import { backupCommand } from './backup-command.ts';
import { program } from './program.ts';
import { restoreCommand } from './restore-command.ts';

/** @throws UsageError that names the flag, or Error */
type OfflineCommand = (argv: readonly string[], print: (line: string) => void) => Promise<void>;

/** Subcommands that work on files and start no member, as etcdutl's do. */
const offlineCommands: ReadonlyMap<string, OfflineCommand> = new Map([
  ['backup', backupCommand],
  ['restore', restoreCommand],
]);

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
