import { backupCommand } from './backup-command.ts';
import { restoreCommand } from './restore-command.ts';

/** @throws UsageError that names the flag, or Error */
export type OfflineCommand = (argv: readonly string[], print: (line: string) => void) => Promise<void>;

/** Subcommands that work on files and start no member, as etcdutl's do. */
export const offlineCommands: ReadonlyMap<string, OfflineCommand> = new Map([
  ['backup', backupCommand],
  ['restore', restoreCommand],
]);
