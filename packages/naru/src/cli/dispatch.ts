/** The table of commands, their help, and the step from a command line to a call. */
import { helpText, parseFlags, splitCommandLine, UsageError } from '@naru/component';
import { formatFlags } from '../base/command-line.ts';
import { defaultDataDir, hasOnlyServerDataDir, SERVER_DATA_DIR } from '../base/default-data-dir.ts';
import { NotRunningError } from '../base/errors.ts';
import type { CommandContext } from '../base/terminal.ts';
import {
  dashboardCommand,
  downCommand,
  killCommand,
  logsCommand,
  pauseCommand,
  resetCommand,
  restartCommand,
  resumeCommand,
  serverCommand,
  serviceCommand,
  statusCommand,
  unitActionNames,
  upCommand,
  upgradeCommand,
} from './cluster-commands.ts';
import { dataDirOf, type Command } from './command.ts';
import { completionCommand } from './completion-command.ts';
import { doctorCommand } from './doctor-command.ts';
import { envtestCommand } from './envtest-command.ts';
import { exploreCommand } from './explore-command.ts';
import { kubeconfigCommand } from './kubeconfig-command.ts';
import { imageCommand, joinCommand, loadCommand, tokenCommand } from './node-commands.ts';
import { pkiCommand } from './pki-command.ts';
import { backupCommand, leaderCommand, memberCommand, restoreCommand, watchCommand } from './store-commands.ts';
import { volumeCommand } from './volume-command.ts';

/** The commands, under the headings of `naru --help`. */
const groups: Readonly<Record<string, Readonly<Record<string, Command>>>> = {
  Cluster: {
    up: upCommand,
    server: serverCommand,
    down: downCommand,
    upgrade: upgradeCommand,
    reset: resetCommand,
    service: serviceCommand,
    status: statusCommand,
    logs: logsCommand,
    kubeconfig: kubeconfigCommand,
    dashboard: dashboardCommand,
    doctor: doctorCommand,
  },
  Store: {
    leader: leaderCommand,
    watch: watchCommand,
    member: memberCommand,
    backup: backupCommand,
    restore: restoreCommand,
    volume: volumeCommand,
  },
  Node: { load: loadCommand, image: imageCommand, token: tokenCommand, join: joinCommand },
  'Fault injection': { kill: killCommand, pause: pauseCommand, resume: resumeCommand, restart: restartCommand },
  Testing: { explore: exploreCommand, envtest: envtestCommand },
  Advanced: { pki: pkiCommand, completion: completionCommand(() => commands) },
};

export const commands: ReadonlyMap<string, Command> = new Map(
  Object.values(groups).flatMap((group) => Object.entries(group)),
);

export function usage(): string {
  const sections = Object.entries(groups).map(([heading, group]) => {
    const lines = Object.entries(group).map(([name, { summary }]) => `  ${name.padEnd(10)} ${summary}`);
    return `${heading} commands:\n${lines.join('\n')}`;
  });
  return `naru runs a Kubernetes-compatible cluster on this host.

Usage: naru COMMAND [flags]

${sections.join('\n\n')}

Commands select a cluster with --data-dir. The default is $NARU_DATA_DIR, or else .naru in the current
directory. If there is no .naru, root uses /var/lib/naru if that exists, except in \`reset\` and \`pki\`.
\`naru server\` and --service use /var/lib/naru instead of .naru.

Exit status:
  0    Success
  1    The command failed, or the cluster is not running
  2    Invalid arguments or configuration
  3    This control-plane machine must not serve; the message says why
  130  Aborted by a repeated Ctrl-C

Environment:
  NARU_DATA_DIR       The default of --data-dir.
  NARU_STOP_TIMEOUT   Seconds that a service manager allows between SIGTERM and SIGKILL. After a signal,
                      pod grace periods are cut to this time minus 30 s, but not below half of it.
  NODE_COMPILE_CACHE  Directory of naru's compile cache (default $XDG_CACHE_HOME/naru/compile or
                      ~/.cache/naru/compile; .cache/compile in a checkout).

Run \`naru COMMAND --help\` for more about a command, and \`naru --version\` for the version.
`;
}

export function commandHelp({ usage: synopsis, summary, details, flags }: Command): string {
  const description = details === undefined ? `${summary}.` : `${summary}.\n\n${details}`;
  return helpText(synopsis.replace(' [flags]', ''), description, flags);
}

/** A command's context before its arguments are parsed. */
export type Terminal = Omit<CommandContext, 'line' | 'dataDir'>;

/**
 * Runs `naru ARGV…`.
 * @param onContext receives the context before the command runs
 * @returns the exit status
 */
export async function dispatch(
  [name = '', ...argv]: readonly string[],
  terminal: Terminal,
  onContext?: (context: CommandContext) => void,
): Promise<number> {
  const definition = commands.get(name);
  if (definition === undefined)
    throw new UsageError(`unknown command: ${name}\nRun \`naru --help\` for a list of commands.`);
  const line = { ...splitCommandLine(definition.flags, argv), name };
  const contextOf = (isService: boolean): CommandContext => {
    const context = { ...terminal, line, dataDir: dataDirOf({ ...terminal, line }, isService) };
    onContext?.(context);
    return context;
  };
  // A Compose service takes the flags of its component.
  const [service = '', ...flags] = argv;
  if (name === 'service' && /^[^-]/u.test(service) && !unitActionNames.some((each) => each === service)) {
    flags.push(...(terminal.env['FLAGS'] ?? '').split(/\s+/u).filter((each) => each !== ''));
    const naru = async (args: readonly string[], output = {}): Promise<number> =>
      await dispatch(args, { ...terminal, ...output });
    const { runComposeService } = await import('./compose-entrypoint.ts');
    return await runComposeService(service, { flags, context: contextOf(false), naru });
  }
  const { words } = line;
  const values = parseFlags(definition.flags, formatFlags(line.flags));
  const usageError = (): UsageError => new UsageError(`usage: ${definition.usage}`);
  const [min, max] = definition.words ?? [0, 0];
  if (words.length > max) throw new UsageError(`unexpected argument: ${words[max]}\n${usageError().message}`);
  if (words.length < min) throw usageError();
  const context = contextOf(values['service'] === true);
  // Help and completion start faster without the backends.
  const backend = async () => await (await import('../places/open-backend.ts')).openBackend(context);
  try {
    return (await definition.run({ argv, words, values, context, usageError, backend })) ?? 0;
  } catch (error) {
    const { dataDir, cwd } = context;
    const missesServer =
      dataDir !== SERVER_DATA_DIR && dataDir === defaultDataDir(name, cwd) && hasOnlyServerDataDir(cwd);
    if (error instanceof NotRunningError && missesServer)
      error.message += `\nFor the cluster in ${SERVER_DATA_DIR}, use sudo.`;
    throw error;
  }
}
