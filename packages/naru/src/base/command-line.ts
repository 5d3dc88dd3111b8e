/** Splits a command line into words and flags, and formats the flags again for another naru. Pure. */
import { UsageError, type FlagTable } from '@naru/component';

export interface Flag {
  readonly name: string;
  readonly value: string;
}

export interface CommandLine {
  readonly words: readonly string[];
  readonly flags: readonly Flag[];
}

/** Accepts unknown flags, which `parseFlags` reports. @throws UsageError if a flag lacks its value */
export function splitCommandLine(table: FlagTable, argv: readonly string[]): CommandLine {
  const words: string[] = [];
  const flags: Flag[] = [];
  for (let i = 0; i < argv.length; i++) {
    const argument = argv[i] ?? '';
    const [, name, inline] = /^--?([^=]+)(?:=(.*))?$/su.exec(argument) ?? [];
    if (name === undefined) words.push(argument);
    else {
      const takesValue = (table[name]?.type ?? 'boolean') !== 'boolean';
      const value = inline ?? (takesValue ? argv[++i] : 'true');
      if (value === undefined) throw new UsageError(`flag needs an argument: --${name}`);
      flags.push({ name, value });
    }
  }
  return { words, flags };
}

/** The last value of a flag. */
export const valueOf = ({ flags }: CommandLine, name: string): string | undefined =>
  flags.findLast((each) => each.name === name)?.value;

/** The flags as arguments, without those named in `except`. */
export const formatFlags = (flags: readonly Flag[], except: readonly string[] = []): readonly string[] =>
  flags.filter(({ name }) => !except.includes(name)).map(({ name, value }) => `--${name}=${value}`);
