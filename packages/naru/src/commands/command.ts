import { resolve } from 'node:path';
import { parseFlags, UsageError, type FlagTable } from '@naru/component';
import type { CommandContext } from '../base/terminal.ts';

/** A subcommand of `naru`. `run` resolves with the exit status. */
export interface Command {
  /** One line for `naru --help`, without a final period. */
  readonly summary: string;
  /** Follows the summary in `naru COMMAND --help`. */
  readonly details?: string;
  readonly usage: string;
  readonly flags: FlagTable;
  /** The command supervises processes, so it must not exit when its stdout is closed. */
  readonly supervises?: true;
  /** A second Ctrl-C shortens the pods' grace periods, and only a third one exits. Implied by `supervises`. */
  readonly stopsPods?: true;
  run(context: CommandContext): Promise<number>;
}

/** The flag by which every command selects its cluster. */
export const dataDirFlag = {
  'data-dir': { type: 'string', default: '.naru', description: "The cluster's data directory." },
} as const satisfies FlagTable;

/** Shared by the commands that issue certificates. */
export const validityFlag = {
  'certificate-validity-period': {
    type: 'duration',
    min: 30_000,
    description: 'Validity period of all certificates except the CAs. (default 8760h)',
  },
} as const satisfies FlagTable;

/** Splits `NAME --flag value` into the leading positional arguments and the rest. `-` counts as positional. */
export function splitArguments(argv: readonly string[]): {
  readonly words: readonly string[];
  readonly flags: readonly string[];
} {
  const first = argv.findIndex((each) => each.length > 1 && each.startsWith('-'));
  return first === -1 ? { words: argv, flags: [] } : { words: argv.slice(0, first), flags: argv.slice(first) };
}

/** Parses a command line of exactly `wordCount` positional arguments and `--data-dir`. @throws UsageError */
export function parseWords(
  context: CommandContext,
  wordCount: number,
  usage: string,
): { readonly dataDir: string; readonly words: readonly string[] } {
  const { words, flags } = splitArguments(context.argv);
  if (words.length !== wordCount) throw new UsageError(`usage: ${usage}`);
  return { dataDir: resolve(context.cwd, parseFlags(dataDirFlag, flags)['data-dir']), words };
}
