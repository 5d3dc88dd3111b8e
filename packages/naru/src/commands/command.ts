import { resolve } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { parseFlags, UsageError, type FlagTable } from '@naru/component';
import { parseExtraConfig } from '../topology.ts';

/** What a command gets from the process. Only main.ts knows argv, the environment and signals. */
export interface CommandContext {
  /** Arguments after the command's name. */
  readonly argv: readonly string[];
  /** Aborts on the first SIGINT or SIGTERM. */
  readonly signal: AbortSignal;
  /** Aborts on the second one, for a command that `stopsPods`. */
  readonly secondSignal?: AbortSignal;
  readonly env: NodeJS.ProcessEnv;
  readonly cwd: string;
  readonly stdin: Readable;
  /** For binary output; lines go through `print`. */
  readonly stdout: Writable & { readonly isTTY?: boolean };
  readonly print: (line: string) => void;
  /** For people: programs that read what a command prints do not get it. */
  readonly remark: (line: string) => void;
}

/** Resolves with the exit status. */
export interface Command {
  /** One line for `naru --help`, without a final period. */
  readonly summary: string;
  /** Follows the summary in `naru COMMAND --help`. */
  readonly details?: string;
  readonly usage: string;
  readonly flags: FlagTable;
  /** It manages processes, so it must not exit just because its output is no longer read. */
  readonly supervises?: true;
  /** A second Ctrl-C shortens the pods' grace periods, and only a third one exits. Implied by `supervises`. */
  readonly stopsPods?: true;
  run(context: CommandContext): Promise<number>;
}

/** Every command finds its cluster by this. */
export const dataDirFlag = {
  'data-dir': { type: 'string', default: '.naru', description: "The cluster's data directory." },
} as const satisfies FlagTable;

/** Of the commands that make certificates. */
export const validityFlag = {
  'certificate-validity-period': {
    type: 'duration',
    min: 30_000,
    description: 'Validity period of all certificates except the CAs. (default 8760h)',
  },
} as const satisfies FlagTable;

/** Of the commands that start components. */
export const extraConfigFlag = {
  'extra-config': {
    type: 'list',
    description:
      'Component flags as COMPONENT.FLAG=VALUE, for example controller-manager.node-monitor-grace-period=20s.',
  },
} as const satisfies FlagTable;

/** @throws UsageError */
export function checkExtraConfig(values: readonly string[] = []): void {
  for (const each of values)
    if (parseExtraConfig(each) === undefined)
      throw new UsageError(
        `invalid argument ${JSON.stringify(each)} for "--extra-config" flag: must be COMPONENT.FLAG=VALUE`,
      );
}

/** Splits `NAME --flag value` into the words before the first flag and the rest. A word can be `-`. */
export function splitArguments(argv: readonly string[]): {
  readonly words: readonly string[];
  readonly flags: readonly string[];
} {
  const first = argv.findIndex((each) => each.length > 1 && each.startsWith('-'));
  return first === -1 ? { words: argv, flags: [] } : { words: argv.slice(0, first), flags: argv.slice(first) };
}

/** Parses a command line of `wordCount` words and `--data-dir`. @throws UsageError */
export function parseWords(
  context: CommandContext,
  wordCount: number,
  usage: string,
): { readonly dataDir: string; readonly words: readonly string[] } {
  const { words, flags } = splitArguments(context.argv);
  if (words.length !== wordCount) throw new UsageError(`usage: ${usage}`);
  return { dataDir: resolve(context.cwd, parseFlags(dataDirFlag, flags)['data-dir']), words };
}

/** Left-aligned columns, two spaces apart. */
export function formatTable(rows: readonly (readonly string[])[]): string[] {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => (row[column] ?? '').length)));
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd(),
  );
}
