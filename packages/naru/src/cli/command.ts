/** The form of a command, and the flags that several commands have. */
import type { FlagTable, FlagValues, UsageError } from '@naru/component';
import { DEFAULT_DATA_DIR, type CommandContext } from '../base/terminal.ts';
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
  'data-dir': { type: 'string', default: DEFAULT_DATA_DIR, description: "The cluster's data directory." },
} as const satisfies FlagTable;
