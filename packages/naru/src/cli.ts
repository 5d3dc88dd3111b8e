// The naru command: `naru up`, `naru status`, …
import { helpText, UsageError } from '@naru/component';
import { backupCommand, restoreCommand } from './commands/backup.ts';
import { downCommand, killCommand, pauseCommand, restartCommand, resumeCommand } from './commands/control.ts';
import type { Command } from './commands/command.ts';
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
import { watchCommand } from './commands/watch.ts';
import { NotRunningError, RefusedError } from './errors.ts';
import { version } from './installation.ts';

const commands: Readonly<Record<string, Command>> = {
  up: upCommand,
  down: downCommand,
  status: statusCommand,
  leader: leaderCommand,
  member: memberCommand,
  watch: watchCommand,
  load: loadCommand,
  token: tokenCommand,
  join: joinCommand,
  logs: logsCommand,
  kill: killCommand,
  pause: pauseCommand,
  resume: resumeCommand,
  restart: restartCommand,
  reset: resetCommand,
  backup: backupCommand,
  restore: restoreCommand,
  pki: pkiCommand,
  service: serviceCommand,
};

const SECOND_SIGNAL_MS = 500;

function usage(): string {
  const lines = Object.entries(commands).map(([name, { summary }]) => `  ${name.padEnd(8)} ${summary}`);
  return `naru runs a Kubernetes-compatible cluster on this machine.\n\nUsage: naru COMMAND [flags]\n\n${lines.join('\n')}\n\n\`naru COMMAND --help\` lists a command's flags; \`naru --version\` prints the version.\n`;
}

async function main(argv: readonly string[]): Promise<number> {
  const [name, ...rest] = argv;
  const command = name !== undefined && Object.hasOwn(commands, name) ? commands[name] : undefined;
  const stopsPods = command?.supervises === true || command?.stopsPods === true;
  // The reader has gone: `naru status | head`, or Ctrl-C in `naru up | tee log`.
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') throw error;
    if (!stopsPods) process.exit();
  });
  if (name === undefined || name === '--help' || name === '-h' || name === 'help') {
    process.stdout.write(usage());
    return name === undefined ? 2 : 0;
  }
  if (name === '--version' || name === 'version') {
    process.stdout.write(`naru ${version()}\n`);
    return 0;
  }
  if (command === undefined) throw new UsageError(`unknown command: ${name}\n\n${usage()}`);
  if (rest.includes('--help') || rest.includes('-h')) {
    process.stdout.write(helpText(command.usage.replace(' [flags]', ''), command.summary, command.flags));
    return 0;
  }
  const stop = new AbortController();
  const second = new AbortController();
  const stages = stopsPods ? [stop, second] : [stop];
  let signalledAt = Number.NEGATIVE_INFINITY;
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, () => {
      // A Ctrl-C comes twice: from the terminal, and from the wrapper that started this process.
      if (performance.now() - signalledAt <= SECOND_SIGNAL_MS) return;
      signalledAt = performance.now();
      const stage = stages.shift();
      if (stage === undefined) process.exit(130);
      stage.abort();
    });
  }
  return await command.run({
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
  });
}

async function run(): Promise<void> {
  try {
    process.exitCode = await main(process.argv.slice(2));
  } catch (error) {
    if (error instanceof UsageError) {
      process.stderr.write(`naru: ${error.message}\n`);
      process.exitCode = 2;
    } else if (error instanceof NotRunningError || error instanceof RefusedError) {
      process.stderr.write(`naru: ${error.message}\n`);
      process.exitCode = 1;
    } else throw error;
  }
}

void run();
