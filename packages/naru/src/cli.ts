// The naru command: `naru up`, `naru status`, …
import { isatty } from 'node:tty';
import { commitOf } from '@naru/bundler';
import { UsageError } from '@naru/component';
import { describeFailure, MUST_NOT_SERVE_EXIT, MustNotServeError } from './base/errors.ts';
import { hasSources, installedVersion, root, versionWith } from './base/installation.ts';
import { withCommands } from './base/terminal.ts';
import { commandHelp, commands, dispatch, usage, type Terminal } from './cli/dispatch.ts';

const SECOND_SIGNAL_MS = 500;

/** Completes the commands in a message, once the data directory is known. */
let complete = (message: string): string => message;

function report(error: unknown): void {
  process.stderr.write(`naru: ${complete(describeFailure(error))}\n`);
  process.exitCode = error instanceof UsageError ? 2 : error instanceof MustNotServeError ? MUST_NOT_SERVE_EXIT : 1;
}

async function main(argv: readonly string[]): Promise<number> {
  const [name, ...rest] = argv;
  const command = commands.get(name ?? '');
  const stopsPods = command?.stopsPods === true;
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
    // Scripts read the version as the second word. A checkout's bundles may be from an earlier commit with the same sources.
    process.stdout.write(`naru ${hasSources ? versionWith(await commitOf(root)) : installedVersion}\n`);
    return 0;
  }
  if (
    command !== undefined &&
    ['--help', '-h'].includes(rest.find((each) => ['--help', '-h', '--'].includes(each)) ?? '')
  ) {
    process.stdout.write(commandHelp(command));
    return 0;
  }
  const stop = new AbortController();
  const second = new AbortController();
  const stages = stopsPods ? [stop, second] : [stop];
  let signalledAt = Number.NEGATIVE_INFINITY;
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGQUIT'] as const) {
    process.on(signal, () => {
      // One Ctrl-C can arrive twice: from the terminal, and forwarded by the wrapper that started this process.
      if (performance.now() - signalledAt <= SECOND_SIGNAL_MS) return;
      signalledAt = performance.now();
      const stage = stages.shift();
      if (stage === undefined) process.exit(130);
      stage.abort();
    });
  }
  // A closed terminal may send SIGHUP several times, so it never counts as a second signal. Node undoes the effect of nohup, which
  // is recognized by its redirections instead.
  const outlivesTerminal = stopsPods && ![0, 1, 2].some(isatty);
  process.on('SIGHUP', () => outlivesTerminal || stop.abort());
  const terminal: Terminal = {
    signal: stop.signal,
    secondSignal: second.signal,
    env: process.env,
    cwd: process.cwd(),
    stdin: () => process.stdin,
    stdout: process.stdout,
    print: (line) => void process.stdout.write(`${line}\n`),
    remark: (line) => void process.stderr.write(`${line}\n`),
  };
  return await dispatch(argv, terminal, (context) => (complete = (message) => withCommands(message, context)));
}

process.on('uncaughtException', (error) => {
  report(error);
  process.exit();
});
main(process.argv.slice(2)).then((status) => (process.exitCode ??= status), report);
