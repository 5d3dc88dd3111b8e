import { resolve } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { parseFlags, UsageError, type FlagTable } from '@naru/component';

/** The process state that is passed to a command. Only the entry point reads argv and the environment, and handles signals. */
export interface CommandContext {
  /** Arguments after the command's name. */
  readonly argv: readonly string[];
  /** Aborts on the first SIGINT or SIGTERM. */
  readonly signal: AbortSignal;
  /** Aborts on the second SIGINT or SIGTERM, for commands that set `stopsPods`. */
  readonly secondSignal?: AbortSignal;
  readonly env: NodeJS.ProcessEnv;
  readonly cwd: string;
  readonly stdin: Readable;
  /** For binary output; lines go through `print`. */
  readonly stdout: Writable & { readonly isTTY?: boolean };
  readonly print: (line: string) => void;
  /** Writes a line to stderr, so that it stays out of output that other programs parse. */
  readonly remark: (line: string) => void;
}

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
