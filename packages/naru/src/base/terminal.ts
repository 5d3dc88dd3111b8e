/** A command's context: its output, and the command lines that it suggests to the user. */
import type { Readable, Writable } from 'node:stream';
import type { CommandLine } from '@naru/component';
import { DATA_DIR_VARIABLE, defaultDataDir } from './default-data-dir.ts';
import { invocation } from './installation.ts';
import { launcherSettings } from './launcher-settings.ts';
import { completeCommands, pathWord } from './shell.ts';

/** The process state that is passed to a command. Only the entry point reads argv and the environment, and handles signals. */
export interface CommandContext {
  /** The command's name and arguments. */
  readonly line: CommandLine & { readonly name: string };
  /** An absolute path. */
  readonly dataDir: string;
  /** Aborts on the first SIGINT, SIGTERM or SIGQUIT, or when the terminal closes. */
  readonly signal: AbortSignal;
  /** Aborts on the second signal, for commands that set `stopsPods`. */
  readonly secondSignal?: AbortSignal;
  readonly env: NodeJS.ProcessEnv;
  readonly cwd: string;
  /** Opens it, which costs time and changes a terminal's mode. */
  readonly stdin: () => Readable;
  /** For binary output; lines go through `print`. */
  readonly stdout: Writable & { readonly isTTY?: boolean; readonly fd?: number };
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

export function formatBytes(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return power === 0 ? `${bytes} B` : `${(bytes / 1024 ** power).toFixed(1)} ${' KMGT'[power]}iB`;
}

/** The command line that the user would type to run `naru COMMAND` on this data directory. */
export function commandLine(command: string, context: Pick<CommandContext, 'dataDir' | 'cwd' | 'env'>): string {
  const { dataDir } = context;
  const onHost = launcherSettings(context.env)?.commandLine;
  if (onHost !== undefined) return onHost.join(command);
  const [name = ''] = command.split(' ', 1);
  // The variable may have been set for this command only, and sudo drops it.
  const isDefault = !context.env[DATA_DIR_VARIABLE] && dataDir === defaultDataDir(name, context.cwd);
  return `${invocation(context)} ${command}${isDefault ? '' : ` --data-dir ${pathWord(dataDir)}`}`;
}

/** Completes each `naru COMMAND` in a message for this data directory. */
export const withCommands = (message: string, context: Parameters<typeof commandLine>[1]): string =>
  completeCommands(message, (command) => commandLine(command, context));

/** The part of a command's context that the setup of the host needs. */
export type HostContext = Pick<CommandContext, 'env' | 'print'>;

const NAMED_MAX = 5;

export const shortList = (names: readonly string[]): string =>
  names.length > NAMED_MAX
    ? `${names.slice(0, NAMED_MAX).join(', ')} and ${names.length - NAMED_MAX} more`
    : names.join(', ');
