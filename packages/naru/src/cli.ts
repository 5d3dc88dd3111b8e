// The naru command: `naru up`, `naru status`, …
import { helpText, naruVersion, UsageError } from '@naru/component';
import { dataDirOf, runInDocker } from './backends/docker/docker-commands.ts';
import { describeFailure } from './base/errors.ts';
import { completeCommands } from './base/shell.ts';
import { commandLine, type CommandContext } from './base/terminal.ts';
import { backupCommand, restoreCommand } from './commands/backup.ts';
import type { Command } from './commands/command.ts';
import { downCommand, killCommand, pauseCommand, restartCommand, resumeCommand } from './commands/control.ts';
import { dashboardCommand } from './commands/dashboard.ts';
import { doctorCommand } from './commands/doctor.ts';
import { envtestCommand } from './commands/envtest.ts';
import { joinCommand } from './commands/join.ts';
import { loadCommand } from './commands/load.ts';
import { logsCommand } from './commands/logs.ts';
import { memberCommand } from './commands/member.ts';
import { pkiCommand } from './commands/pki.ts';
import { resetCommand } from './commands/reset.ts';
import { serviceCommand } from './commands/service.ts';
import { leaderCommand, statusCommand } from './commands/status.ts';
import { tokenCommand } from './commands/token.ts';
import { upCommand } from './commands/up.ts';
import { upgradeCommand } from './commands/upgrade.ts';
import { watchCommand } from './commands/watch.ts';

/** The commands, under the headings of `naru --help`. */
const groups: Readonly<Record<string, Readonly<Record<string, Command>>>> = {
  Cluster: {
    up: upCommand,
    down: downCommand,
    upgrade: upgradeCommand,
    reset: resetCommand,
    service: serviceCommand,
    status: statusCommand,
    logs: logsCommand,
    dashboard: dashboardCommand,
    doctor: doctorCommand,
  },
  Store: {
    leader: leaderCommand,
    watch: watchCommand,
    member: memberCommand,
    backup: backupCommand,
    restore: restoreCommand,
  },
  Node: { load: loadCommand, token: tokenCommand, join: joinCommand },
  'Fault injection': { kill: killCommand, pause: pauseCommand, resume: resumeCommand, restart: restartCommand },
  Testing: { envtest: envtestCommand },
  Advanced: { pki: pkiCommand },
};

const commands = new Map(Object.values(groups).flatMap((group) => Object.entries(group)));

const SECOND_SIGNAL_MS = 500;

function usage(): string {
  const sections = Object.entries(groups).map(([heading, group]) => {
    const lines = Object.entries(group).map(([name, { summary }]) => `  ${name.padEnd(9)} ${summary}`);
    return `${heading} commands:\n${lines.join('\n')}`;
  });
  return `naru runs a Kubernetes-compatible cluster on this host.

Usage: naru COMMAND [flags]

${sections.join('\n\n')}

Commands select a cluster with --data-dir (default .naru in the current directory).

Exit status:
  0    Success
  1    The command failed, or the cluster is not running
  2    Invalid arguments or configuration
  130  Aborted by a repeated Ctrl-C

Environment:
  NARU_STOP_TIMEOUT   Seconds that a service manager allows between SIGTERM and SIGKILL. After a signal,
                      pod grace periods are cut to this time minus 30 s, but not below half of it.
  NODE_COMPILE_CACHE  Directory of the components' compile cache (default $XDG_CACHE_HOME/naru/compile or
                      ~/.cache/naru/compile; .cache/compile in a checkout).

Run \`naru COMMAND --help\` for more about a command, and \`naru --version\` for the version.
`;
}

function commandHelp({ usage: synopsis, summary, details, flags }: Command): string {
  const description = details === undefined ? `${summary}.` : `${summary}.\n\n${details}`;
  return helpText(synopsis.replace(' [flags]', ''), description, flags);
}

/** Completes the commands in a message, once the data directory is known. */
let complete = (message: string): string => message;

function report(error: unknown): void {
  process.stderr.write(`naru: ${complete(describeFailure(error))}\n`);
  process.exitCode = error instanceof UsageError ? 2 : 1;
}

async function main(argv: readonly string[]): Promise<number> {
  const [name, ...rest] = argv;
  const command = commands.get(name ?? '');
  const stopsPods = command?.supervises === true || command?.stopsPods === true;
  // A command that stops pods must finish even if its output is lost: on a full disk, or on Ctrl-C in `naru up | tee log`.
  process.stderr.on('error', () => undefined);
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (stopsPods) return;
    // The reader has exited, as in `naru status | head`.
    if (error.code !== 'EPIPE') report(Object.assign(error, { path: 'stdout' }));
    process.exit();
  });
  if (name === undefined || name === '--help' || name === '-h' || name === 'help') {
    process.stdout.write(usage());
    return name === undefined ? 2 : 0;
  }
  if (name === '--version' || name === 'version') {
    process.stdout.write(`naru ${naruVersion}\n`);
    return 0;
  }
  if (command === undefined)
    throw new UsageError(`unknown command: ${name}\nRun \`naru --help\` for a list of commands.`);
  if (rest.includes('--help') || rest.includes('-h')) {
    process.stdout.write(commandHelp(command));
    return 0;
  }
  const stop = new AbortController();
  const second = new AbortController();
  const stages = stopsPods ? [stop, second] : [stop];
  let signalledAt = Number.NEGATIVE_INFINITY;
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, () => {
      // One Ctrl-C can arrive twice: from the terminal, and forwarded by the wrapper that started this process.
      if (performance.now() - signalledAt <= SECOND_SIGNAL_MS) return;
      signalledAt = performance.now();
      const stage = stages.shift();
      if (stage === undefined) process.exit(130);
      stage.abort();
    });
  }
  const context: CommandContext = {
    argv: rest,
    signal: stop.signal,
    secondSignal: second.signal,
    env: process.env,
    cwd: process.cwd(),
    get stdin() {
      return process.stdin;
    },
    stdout: process.stdout,
    print: (line) => process.stdout.write(`${line}\n`),
    remark: (line) => process.stderr.write(`${line}\n`),
  };
  const dataDir = dataDirOf(command, context);
  complete = (message) => completeCommands(message, (each) => commandLine(each, dataDir, context));
  return (await runInDocker(name, command, context)) ?? (await command.run(context));
}

process.on('uncaughtException', (error) => {
  report(error);
  process.exit();
});
main(process.argv.slice(2)).then((status) => (process.exitCode ??= status), report);
