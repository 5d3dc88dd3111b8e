/** A command's context: its output, its signals, and the command lines that it suggests to the user. */
import { resolve } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { UsageError } from '@naru/component';
import type { CommandLine } from './command-line.ts';
import { invocation } from './installation.ts';
import { launcherSettings } from './launcher-settings.ts';
import { completeCommands, pathWord } from './shell.ts';

/** The process state that is passed to a command. Only the entry point reads argv and the environment, and handles signals. */
export interface CommandContext {
  /** The command's name and arguments. */
  readonly line: CommandLine & { readonly name: string };
  /** An absolute path. */
  readonly dataDir: string;
  /** Aborts on the first SIGINT or SIGTERM. */
  readonly signal: AbortSignal;
  /** Aborts on the second SIGINT or SIGTERM, for commands that set `stopsPods`. */
  readonly secondSignal?: AbortSignal;
  readonly env: NodeJS.ProcessEnv;
  readonly cwd: string;
  /** Opens it, which costs time and changes a terminal's mode. */
  readonly stdin: () => Readable;
  /** For binary output; lines go through `print`. */
  readonly stdout: Writable & { readonly isTTY?: boolean };
  readonly print: (line: string) => void;
  /** Writes a line to stderr, so that it stays out of output that other programs parse. */
  readonly remark: (line: string) => void;
}

/** Formats rows as left-aligned columns, two spaces apart. */
export function formatTable(rows: readonly (readonly string[])[]): string[] {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => (row[column] ?? '').length)));
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd(),
  );
}

/** The command line that the user would type to run `naru COMMAND` on this data directory. */
export function commandLine(command: string, context: Pick<CommandContext, 'dataDir' | 'cwd' | 'env'>): string {
  const { dataDir } = context;
  const onHost = launcherSettings(context.env)?.commandLine;
  if (onHost !== undefined) return onHost.join(command);
  const isDefault = dataDir === resolve(context.cwd, DEFAULT_DATA_DIR);
  return `${invocation(context)} ${command}${isDefault ? '' : ` --data-dir ${pathWord(dataDir)}`}`;
}

/** Completes each `naru COMMAND` in a message for this data directory. */
export const withCommands = (message: string, context: Parameters<typeof commandLine>[1]): string =>
  completeCommands(message, (command) => commandLine(command, context));

export const DEFAULT_DATA_DIR = '.naru';

/** The part of a command's context that the setup of the host needs. */
export type HostContext = Pick<CommandContext, 'env' | 'print'>;

/** Calls `act` for the first and the second Ctrl-C, even if they have already happened. */
export function onEachSignal({ signal, secondSignal }: CommandContext, act: () => void): void {
  for (const each of [signal, secondSignal])
    if (each?.aborted === true) act();
    else each?.addEventListener('abort', act, { once: true });
}

export const SECOND_CTRL_C = 'waiting for pods to terminate; press Ctrl-C again to kill them';

/** The part of NARU_STOP_TIMEOUT that is reserved for stopping CSI drivers, unmounting volumes and stopping the components. */
const CLEANUP_MS = 30_000;

/**
 * Shortens the pods' grace periods on signals. The first signal cuts them to fit NARU_STOP_TIMEOUT, the seconds that Compose or
 * systemd waits between SIGTERM and SIGKILL. A second signal cuts them to zero.
 * @throws UsageError if NARU_STOP_TIMEOUT is not a number
 */
export function followStopLimits(
  { env, signal, secondSignal }: Pick<CommandContext, 'env' | 'signal' | 'secondSignal'>,
  shorten: (graceMs: number) => void,
): void {
  const limit = (by: AbortSignal | undefined, graceMs: number): void => {
    if (by?.aborted === true) shorten(graceMs);
    else by?.addEventListener('abort', () => shorten(graceMs), { once: true });
  };
  limit(secondSignal, 0);
  const { NARU_STOP_TIMEOUT: text = '' } = env;
  if (text === '') return;
  if (!/^\d{1,9}$/u.test(text)) throw new UsageError(`NARU_STOP_TIMEOUT=${text}: must be a number of seconds`);
  const timeoutMs = Number(text) * 1000;
  limit(signal, Math.max(timeoutMs - CLEANUP_MS, timeoutMs / 2));
}
