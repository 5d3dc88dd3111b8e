import { parseGoDurationMs as parseDuration } from '@naru/api/go-duration';
import { messageOf } from '../message-of.ts';

/**
 * Each component has one flag table, which drives argv parsing, `--help` and docs/reference/flags.md. Names, syntax and defaults follow
 * upstream. The syntax is the union of pflag's, which Kubernetes uses, and that of Go's flag package, which etcd uses.
 */
export type FlagDefinition =
  | (FlagBase & { readonly type: 'string'; readonly default?: string; readonly values?: readonly string[] })
  | (FlagBase & { readonly type: 'integer'; readonly default?: number; readonly min?: number; readonly max?: number })
  | (FlagBase & { readonly type: 'boolean'; readonly default?: boolean })
  /** A Go duration (`300ms`, `1m30s`), or plain milliseconds as some etcd flags take. The parsed value is in milliseconds. */
  | (FlagBase & { readonly type: 'duration'; readonly default?: number; readonly min?: number })
  /** Repeatable. Each value is split at `separator`, by default at every comma outside a quoted item. */
  | (FlagBase & {
      readonly type: 'list';
      readonly default?: readonly string[];
      readonly separator?: RegExp | string;
      /** The elements that shell completion offers. */
      readonly suggestions?: readonly string[];
    });

interface FlagBase {
  readonly description: string;
  readonly required?: boolean;
}

export type FlagTable = Readonly<Record<string, FlagDefinition>>;

type ValueOf<D extends FlagDefinition> = D extends { type: 'string' }
  ? string
  : D extends { type: 'boolean' }
    ? boolean
    : D extends { type: 'list' }
      ? readonly string[]
      : number;

type IsSet<D extends FlagDefinition> = D extends { default: unknown } | { required: true } ? true : false;

/** Values by flag name. A flag with neither a default nor `required` may be undefined. */
export type FlagValues<T extends FlagTable> = {
  readonly [K in keyof T]: IsSet<T[K]> extends true ? ValueOf<T[K]> : ValueOf<T[K]> | undefined;
};

/** A flag or configuration that the user must correct; `main` prints the message and exits 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
}

/** The error for a flag value that fails validation. */
export function invalidArgument(flag: string, value: string, reason: string): UsageError {
  return new UsageError(`invalid argument ${JSON.stringify(value)} for "--${flag}" flag: ${reason}`);
}

/** Runs `read`, and reports its failure as a UsageError about the flag. */
export function blameFlag<T>(flag: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new UsageError(`--${flag}: ${messageOf(error)}`);
  }
}

/** The asynchronous form of `blameFlag`. */
export async function blameFlagAsync<T>(flag: string, read: () => Promise<T>): Promise<T> {
  try {
    return await read();
  } catch (error) {
    throw new UsageError(`--${flag}: ${messageOf(error)}`);
  }
}

export { parseDuration };

/**
 * Parses `argv` (without node and the script) against `table`. `unsupported` lists upstream flags that are not implemented; they
 * are reported as unsupported rather than unknown.
 * @throws UsageError that names a flag that is unknown, missing, out of range, of the wrong type or without a value.
 */
export function parseFlags<const T extends FlagTable>(
  table: T,
  argv: readonly string[],
  options: { readonly unsupported?: readonly string[] } = {},
): FlagValues<T> {
  return flagValues(table, givenFlags(table, argv, options));
}

export interface Flag {
  readonly name: string;
  readonly value: string;
}

export interface CommandLine {
  readonly words: readonly string[];
  readonly flags: readonly Flag[];
}

const definitionOf = (table: FlagTable, name: string): FlagDefinition | undefined =>
  Object.hasOwn(table, name) ? table[name] : undefined;

/** The name and the attached value of an argument, or undefined if it is not a flag. */
function readFlag(table: FlagTable, argument: string): readonly [name: string, value: string | undefined] | undefined {
  // A shorthand with a number, such as `-v2`, needs no `=`.
  const [, typed, value] = /^-([a-z])(\d+)$/u.exec(argument) ?? /^--?([^=]+)(?:=(.*))?$/su.exec(argument) ?? [];
  if (typed === undefined) return undefined;
  const name = typed.replaceAll('_', '-');
  return [definitionOf(table, name) === undefined ? typed : name, value];
}

/**
 * Splits arguments into words and flags: `--name value` or `--name=value`, with one dash or two, and with `_` for `-` in the name.
 * A boolean or unknown flag takes a value only after `=`. Everything after `--` is a word.
 * @throws UsageError if a flag lacks its value
 */
export function splitCommandLine(table: FlagTable, argv: readonly string[]): CommandLine {
  const words: string[] = [];
  const flags: Flag[] = [];
  const rest = argv.values();
  for (const argument of rest) {
    if (argument === '--') return { words: [...words, ...rest], flags };
    const [name, attached] = readFlag(table, argument) ?? [];
    if (name === undefined) words.push(argument);
    else {
      const takesValue = (definitionOf(table, name)?.type ?? 'boolean') !== 'boolean';
      const value = attached ?? (takesValue ? rest.next().value : 'true');
      if (value === undefined) throw new UsageError(`flag needs an argument: --${name}`);
      flags.push({ name, value });
    }
  }
  return { words, flags };
}

/** The flags of a command line: the text of each occurrence, by flag name. */
export type GivenFlags = ReadonlyMap<string, readonly string[]>;

/** The first half of `parseFlags`. @throws UsageError that names a flag that is unknown or without a value. */
export function givenFlags(
  table: FlagTable,
  argv: readonly string[],
  options: { readonly unsupported?: readonly string[] } = {},
): GivenFlags {
  return groupFlags(table, splitCommandLine(table, argv), options.unsupported);
}

/** @throws UsageError for an unknown flag, or else for a word */
export function groupFlags(
  table: FlagTable,
  { words, flags }: CommandLine,
  unsupported: readonly string[] = [],
): GivenFlags {
  const given = new Map<string, string[]>();
  for (const { name, value } of flags) {
    if (definitionOf(table, name) === undefined)
      throw new UsageError(
        unsupported.includes(name.replaceAll('_', '-')) ? `flag --${name} is not supported` : `unknown flag: --${name}`,
      );
    given.set(name, [...(given.get(name) ?? []), value]);
  }
  if (words.length > 0) throw new UsageError(`unexpected argument: ${words[0]}`);
  return given;
}

/** The second half of `parseFlags`. @throws UsageError that names a flag that is missing, out of range or of the wrong type. */
export function flagValues<const T extends FlagTable>(table: T, given: GivenFlags): FlagValues<T> {
  const values: Record<string, unknown> = {};
  for (const [name, flag] of Object.entries(table)) {
    const texts = given.get(name);
    if (texts === undefined && flag.required === true) throw new UsageError(`required flag: --${name}`);
    values[name] = texts === undefined ? flag.default : parseValue(name, flag, texts);
  }
  return values as FlagValues<T>;
}

/** Splits at commas. As in CSV, an item in double quotes may contain commas and doubled quotes. */
function itemsOf(text: string): string[] {
  // Safe regex: an item is scanned again only up to the next item that opens a quote.
  const items = text.matchAll(/"((?:[^"]|"")*)"(?=,|$)|[^,]+/gu);
  return Array.from(items, ([item, quoted]) => quoted?.replaceAll('""', '"') ?? item);
}

function parseValue(
  name: string,
  flag: FlagDefinition,
  texts: readonly string[],
): string | number | boolean | readonly string[] {
  const text = texts.at(-1) ?? '';
  const invalid = (why: string): UsageError => invalidArgument(name, text, why);
  switch (flag.type) {
    case 'string':
      if (flag.values !== undefined && !flag.values.includes(text))
        throw invalid(`must be one of ${flag.values.join(', ')}`);
      return text;
    case 'boolean':
      if (/^(?:1|t|T|true|True|TRUE)$/u.test(text)) return true;
      if (/^(?:0|f|F|false|False|FALSE)$/u.test(text)) return false;
      throw invalid('must be true or false');
    case 'integer': {
      const value = Number(text.replaceAll(/(?<=[\da-f])_(?=[\da-f])/giu, ''));
      if (text.trim() === '' || !Number.isSafeInteger(value)) throw invalid('must be an integer');
      if (flag.min !== undefined && value < flag.min) throw invalid(`must be at least ${flag.min}`);
      if (flag.max !== undefined && value > flag.max) throw invalid(`must be at most ${flag.max}`);
      return value;
    }
    case 'duration': {
      const value = /^\d+$/u.test(text) ? Number(text) : parseDuration(text);
      if (value === undefined) throw invalid('must be a duration such as 1m30s');
      if (flag.min !== undefined && value < flag.min) throw invalid(`must be at least ${flag.min / 1000}s`);
      return value;
    }
    case 'list':
      return texts
        .flatMap((each) => (flag.separator === undefined ? itemsOf(each) : each.split(flag.separator)))
        .filter((each) => each !== '');
    default:
      return flag satisfies never;
  }
}

/** The flags of `table` whose values differ from their defaults. */
export function changedFlags<T extends FlagTable>(table: T, values: FlagValues<T>): string[] {
  const all: Readonly<Record<string, unknown>> = values;
  return Object.keys(table).filter((name) => JSON.stringify(all[name]) !== JSON.stringify(table[name]?.default));
}

/** The text of `--help`. */
export function helpText(
  name: string,
  description: string,
  table: FlagTable,
  unsupported: readonly string[] = [],
): string {
  const lines = Object.entries(table).map(([flag, definition]) => {
    const fallback = definition.default;
    const shown =
      fallback === undefined || fallback === '' || (Array.isArray(fallback) && fallback.length === 0)
        ? ''
        : ` (default ${definition.type === 'duration' ? shortDuration(definition.default ?? 0) : formatDefault(definition)})`;
    return `  --${flag} ${definition.type}\n        ${definition.description}${definition.required === true ? ' (required)' : shown}`;
  });
  const missing =
    unsupported.length === 0 ? '' : `\nNot supported: ${unsupported.map((flag) => `--${flag}`).join(', ')}\n`;
  const flags = lines.length === 0 ? '' : `\nFlags:\n${lines.join('\n')}\n`;
  return `${description}\n\nUsage: ${name} [flags]\n${flags}${missing}`;
}

/** A duration in the largest unit that divides it: `24h`, `90s`, `250ms`. */
function shortDuration(ms: number): string {
  const sizeOf = (unit: string): number => parseDuration(`1${unit}`) ?? 1;
  const unit = ms === 0 ? 's' : (['h', 'm', 's'].find((each) => ms % sizeOf(each) === 0) ?? 'ms');
  return `${ms / sizeOf(unit)}${unit}`;
}

/** A flag's default as the user would write it. */
export function formatDefault(flag: FlagDefinition): string {
  if (flag.default === undefined) return '';
  if (flag.type === 'duration') return `${flag.default}ms`;
  return String(flag.default);
}
