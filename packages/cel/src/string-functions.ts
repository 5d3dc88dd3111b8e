/** The Kubernetes string extensions: find, findAll, format, replace, charAt, reverse and named formats. */
import { Optional, type Environment } from '@marcbachmann/cel-js';
import {
  compilePattern,
  hasFormat,
  isDns1035Label,
  isDns1123Label,
  isDns1123Subdomain,
  isQualifiedName,
  isValidLabelValue,
} from '@naru/api';
import { LINEAR_MATCHES } from './cel-ast.ts';
import { fromCel } from './cel-values.ts';
import { registerSpace, type FunctionSpace } from './function-space.ts';

/** Formats one argument of `format()` for a verb such as `%d` or `%.2f`. */
function formatted(value: unknown, verb: string, precision: string | undefined): string {
  switch (verb) {
    case 's':
      return textOf(value);
    case 'd':
      if (typeof value !== 'bigint' && typeof value !== 'number')
        throw new Error(`error during formatting: decimal clause can only be used on integers`);
      return String(value);
    case 'f':
      return Number(value).toFixed(precision === undefined ? 6 : Number(precision));
    case 'e':
      return Number(value)
        .toExponential(precision === undefined ? 6 : Number(precision))
        .replace(/e([+-])(\d)$/u, 'e$10$2');
    case 'b':
      return typeof value === 'boolean' ? (value ? '1' : '0') : (value as bigint).toString(2);
    case 'o':
      return (value as bigint).toString(8);
    case 'x':
    case 'X': {
      const text = typeof value === 'string' ? Buffer.from(value).toString('hex') : (value as bigint).toString(16);
      return verb === 'X' ? text.toUpperCase() : text;
    }
    default:
      throw new Error(`error during formatting: unrecognized formatting clause "${verb}"`);
  }
}

function textOf(value: unknown): string {
  if (typeof value === 'string') return value;
  if (value === null) return 'null';
  if (Array.isArray(value)) return `[${value.map(textOf).join(', ')}]`;
  if (typeof value === 'object') {
    const json = fromCel(value);
    if (typeof json === 'string') return json;
    const entries = Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1));
    return `{${entries.map(([key, each]) => `${key}: ${textOf(each)}`).join(', ')}}`;
  }
  return `${value as number | bigint | boolean}`;
}

function format(template: string, values: readonly unknown[]): string {
  let next = 0;
  return template.replaceAll(/%(%|(?:\.(\d+))?([a-zA-Z]))/gu, (_all, clause: string, precision?: string, verb = '') => {
    if (clause === '%') return '%';
    if (next >= values.length) throw new Error(`error during formatting: index ${next} out of range`);
    return formatted(values[next++], verb, precision);
  });
}

function replace(text: string, [from, to]: readonly [string, string], count: number): string {
  let left = count < 0 ? Infinity : count;
  return text.replaceAll(from, () => (left-- > 0 ? to : from));
}

function charAt(text: string, at: bigint): string {
  let left = at;
  for (const character of text) if (left-- === 0n) return character;
  return '';
}

const escapes: Readonly<Record<string, string>> = {
  '\u0007': '\\a',
  '\b': '\\b',
  '\f': '\\f',
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\v': '\\v',
  '\\': '\\\\',
  '"': '\\"',
};

const quoted = (text: string): string =>
  `"${Array.from(text, (character) => escapes[character] ?? character).join('')}"`;

/** @throws Error with the prefix `invalid_argument` if the regular expression is invalid. */
function patternOf(text: string): ReturnType<typeof compilePattern> {
  try {
    return compilePattern(text);
  } catch (error) {
    throw new Error(`invalid_argument: ${(error as Error).message}`, { cause: error });
  }
}

function findAll(text: string, pattern: string, limit = Infinity): string[] {
  const matcher = patternOf(pattern).matcher(text);
  const all: string[] = [];
  while (all.length < limit && matcher.find()) all.push(matcher.group() ?? '');
  return all;
}

/** Masks a trailing dash, which is valid in a name prefix because a suffix follows. */
const asPrefix = (text: string): string => (text.endsWith('-') ? `${text.slice(0, -1)}a` : text);
const byFormat =
  (format: string, problem: string) =>
  (text: string): string[] =>
    hasFormat(format, text) ? [] : [problem];

/** The Kubernetes format library: `format.dns1123Label().validate(self)`. */
const namedFormats: Readonly<Record<string, (text: string) => string[]>> = {
  dns1123Label: isDns1123Label,
  dns1123Subdomain: isDns1123Subdomain,
  dns1035Label: isDns1035Label,
  qualifiedName: isQualifiedName,
  dns1123LabelPrefix: (text) => isDns1123Label(asPrefix(text)),
  dns1123SubdomainPrefix: (text) => isDns1123Subdomain(asPrefix(text)),
  dns1035LabelPrefix: (text) => isDns1035Label(asPrefix(text)),
  labelValue: isValidLabelValue,
  uri: byFormat('uri', 'invalid URI'),
  uuid: byFormat('uuid', 'does not match the UUID format'),
  byte: byFormat('byte', 'invalid base64'),
  date: byFormat('date', 'invalid date'),
  datetime: byFormat('date-time', 'invalid datetime'),
};

/** Returns the validation errors, or `optional.none()` if the text is valid. */
function validateFormat(name: string, text: string): Optional<readonly string[]> {
  const problems = namedFormats[name]?.(text) ?? [];
  return problems.length === 0 ? Optional.none() : Optional.of(problems);
}

/** The result of `format.NAME()`, on which expressions call `validate`. */
class NamedFormat {
  readonly name: string;
  constructor(name: string) {
    this.name = name;
  }
}

export function registerStringFunctions(environment: Environment): void {
  registerSpace(environment, 'jsonpatch', 'kubernetes.JSONPatch');
  registerSpace(environment, 'format', 'kubernetes.Formats');
  registerSpace(environment, 'strings', 'kubernetes.StringFunctions');
  environment
    .registerFunction('matches(string, string): bool', (text: string, pattern: string) =>
      patternOf(pattern).matcher(text).find(),
    )
    .registerFunction('kubernetes.StringFunctions.quote(string): string', (_space: FunctionSpace, text: string) =>
      quoted(text),
    )
    .registerFunction(`string.${LINEAR_MATCHES}(string): bool`, (text: string, pattern: string) =>
      patternOf(pattern).matcher(text).find(),
    )
    .registerFunction(
      'string.find(string): string',
      (text: string, pattern: string) => findAll(text, pattern, 1)[0] ?? '',
    )
    .registerFunction('string.findAll(string): list<string>', (text: string, pattern: string) => findAll(text, pattern))
    .registerFunction('string.findAll(string, int): list<string>', (text: string, pattern: string, limit: bigint) =>
      findAll(text, pattern, limit < 0n ? Infinity : Number(limit)),
    )
    .registerFunction('string.format(list): string', format)
    .registerFunction('string.replace(string, string): string', (text: string, from: string, to: string) =>
      replace(text, [from, to], -1),
    )
    .registerFunction(
      'string.replace(string, string, int): string',
      (text: string, from: string, to: string, count: bigint) => replace(text, [from, to], Number(count)),
    )
    .registerFunction('string.charAt(int): string', charAt)
    .registerFunction('string.reverse(): string', (text: string) => Array.from(text).toReversed().join(''))
    .registerFunction('kubernetes.JSONPatch.escapeKey(string): string', (_space: FunctionSpace, key: string) =>
      key.replaceAll('~', '~0').replaceAll('/', '~1'),
    );
  environment.registerType('kubernetes.NamedFormat', { ctor: NamedFormat, fields: {} });
  for (const name of Object.keys(namedFormats))
    environment.registerFunction(`kubernetes.Formats.${name}(): kubernetes.NamedFormat`, () => new NamedFormat(name));
  environment
    .registerFunction(
      'kubernetes.Formats.named(string): optional<kubernetes.NamedFormat>',
      (_space: FunctionSpace, name: string) =>
        Object.hasOwn(namedFormats, name) ? Optional.of(new NamedFormat(name)) : Optional.none(),
    )
    .registerOperator(
      'kubernetes.NamedFormat == kubernetes.NamedFormat',
      (a: NamedFormat, b: NamedFormat) => a.name === b.name,
    );
  environment.registerFunction('kubernetes.NamedFormat.validate(string): optional<list<string>>', {
    handler: ({ name }: NamedFormat, text: string) => validateFormat(name, text),
  });
}
