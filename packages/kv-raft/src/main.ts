import { collectGarbage, runMain, UsageError, warnOfIgnoredGates } from '@naru/component';
import { flags, honoredGates, toOptions, unsupportedFlags } from './flags.ts';
import { offlineCommands, type OfflineCommand } from './offline-commands.ts';
import { start } from './server.ts';

async function runOffline(name: string, command: OfflineCommand, argv: readonly string[]): Promise<void> {
  try {
    await command(argv, (line) => process.stdout.write(`${line}\n`));
  } catch (error) {
    process.stderr.write(`kv-raft ${name}: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exit(error instanceof UsageError ? 2 : 1);
  }
  process.exit(0);
}

const [subcommand = '', ...rest] = process.argv.slice(2);
const offline = offlineCommands.get(subcommand);
if (offline === undefined)
  void runMain({
    name: 'kv-raft',
    description: 'A Raft-replicated key-value store that speaks the etcd v3 API.',
    flags,
    unsupported: unsupportedFlags,
    async start(values, environment) {
      warnOfIgnoredGates(values['feature-gates'] ?? [], environment.logger, honoredGates);
      return await start({ ...(await toOptions(values)), collectGarbage }, environment);
    },
  });
else void runOffline(subcommand, offline, rest);
