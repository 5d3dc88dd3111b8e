/** The form of a command, and the flags that several commands have. */
import { resolve } from 'node:path';
import type { FlagTable, FlagValues, UsageError } from '@naru/component';
import { valueOf } from '../base/command-line.ts';
import { DATA_DIR_VARIABLE, defaultDataDir } from '../base/default-data-dir.ts';
import type { CommandContext } from '../base/terminal.ts';
import type { Backend, Outcome } from '../places/backend.ts';
import type { ProcessSpec } from '../spec/process-spec.ts';

/** A parsed command line. */
export interface Call<T extends FlagTable> {
  /** The arguments after the command's name, as they were typed. */
  readonly argv: readonly string[];
  readonly words: readonly string[];
  readonly values: FlagValues<T>;
  readonly context: CommandContext;
  /** Opens the backend of the data directory. */
  readonly backend: () => Promise<Backend>;
  /** The error for positional arguments that do not fit the command's usage. */
  readonly usageError: () => UsageError;
}

/** A subcommand of `naru`. */
export interface Command<T extends FlagTable = FlagTable> {
  /** One line for `naru --help`, without a final period. */
  readonly summary: string;
  /** Follows the summary in `naru COMMAND --help`. */
  readonly details?: string;
  readonly usage: string;
  readonly flags: T;
  /** The minimum and maximum number of positional arguments. Default: none. */
  readonly words?: readonly [number, number];
  /** The names that shell completion offers after the positional arguments `words`. */
  readonly names?: (processes: readonly ProcessSpec[], words: readonly string[]) => readonly string[];
  /** A second Ctrl-C shortens the pods' grace periods, and only a third one exits. The command also survives the loss of its output. */
  readonly stopsPods?: true;
  run(call: Call<T>): Outcome;
}

export const command = <const T extends FlagTable>(definition: Command<T>): Command<T> => definition;

/** The flag by which every command selects its cluster. */
export const dataDirFlag = {
  'data-dir': { type: 'string', description: "The cluster's data directory. (default: see `naru --help`)" },
} as const satisfies FlagTable;

/** The flag by which a command that sets a machine up also makes it a server. */
export const serviceFlag = {
  service: {
    type: 'boolean',
    default: false,
    description:
      'Start the machine now and at each boot, as `naru server` does: in a systemd unit, and by default in /var/lib/naru.',
  },
} as const satisfies FlagTable;

/** The absolute path of a command line's data directory. */
export function dataDirOf({ line, cwd, env }: Pick<CommandContext, 'line' | 'cwd' | 'env'>, isService = false): string {
  const named = valueOf(line, 'data-dir') ?? (env[DATA_DIR_VARIABLE] || undefined);
  return named === undefined ? defaultDataDir(isService ? 'server' : line.name, cwd) : resolve(cwd, named);
}
