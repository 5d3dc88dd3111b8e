/** Resolves YAML 1.1 scalars as go-yaml does, so that `no` and `0400` mean the same as they do to kubectl. */

/** Integers are bigint, so that they stay exact when used as map keys. Floats are `number`. */
export type YamlScalar = string | number | bigint | boolean | null;

const words: ReadonlyMap<string, YamlScalar> = new Map<string, YamlScalar>([
  ...['y', 'Y', 'yes', 'Yes', 'YES', 'true', 'True', 'TRUE', 'on', 'On', 'ON'].map((each) => [each, true] as const),
  ...['n', 'N', 'no', 'No', 'NO', 'false', 'False', 'FALSE', 'off', 'Off', 'OFF'].map((each) => [each, false] as const),
  ...['', '~', 'null', 'Null', 'NULL'].map((each) => [each, null] as const),
  ...['.nan', '.NaN', '.NAN'].map((each) => [each, NaN] as const),
  ...['.inf', '.Inf', '.INF', '+.inf', '+.Inf', '+.INF'].map((each) => [each, Infinity] as const),
  ...['-.inf', '-.Inf', '-.INF'].map((each) => [each, -Infinity] as const),
]);

const integer = /^[-+]?(?:0[xX][\da-fA-F]+|0[bB][01]+|0[oO]?[0-7]+|0|[1-9]\d*)$/u;
const float = /^[-+]?(?:\.\d+|\d+(?:\.\d*)?)(?:[eE][-+]?\d+)?$/u;
const [INT64_MIN, INT64_MAX, UINT64_MAX] = [-(2n ** 63n), 2n ** 63n - 1n, 2n ** 64n - 1n];

/** Resolves a plain scalar: one without quotes or a tag. */
export function resolvePlain(text: string): YamlScalar {
  const word = words.get(text);
  if (word !== undefined) return word;
  if (!/^[-+.\d]/u.test(text)) return text;
  // Underscores may group digits (`1_000`), except in a number that starts with a dot.
  const plain = text.startsWith('.') ? text : text.replaceAll('_', '');
  if (integer.test(plain)) {
    const value = integerOf(plain);
    if (value >= INT64_MIN && value <= (/^[-+]/u.test(plain) ? INT64_MAX : UINT64_MAX)) return value;
  }
  if (!float.test(plain)) return text;
  const value = Number(plain);
  return Number.isFinite(value) ? value : text;
}

function integerOf(text: string): bigint {
  const digits = text.replace(/^[-+]/u, '').replace(/^0(?=[0-7])/u, '0o');
  const value = BigInt(digits);
  return text.startsWith('-') ? -value : value;
}

/** Resolves a scalar with a core tag such as `!!int`. @throws Error if the text does not match the tag. */
export function resolveTagged(tag: string, text: string): YamlScalar {
  if (tag === 'binary') {
    if (Buffer.from(text, 'base64').toString('base64') !== text.replaceAll(/\s/gu, ''))
      throw new Error('!!binary value contains invalid base64 data');
    return Buffer.from(text, 'base64').toString();
  }
  if (!['bool', 'int', 'float', 'null'].includes(tag)) return text;
  const value = resolvePlain(text);
  const kind = kindOf(value);
  if (kind === tag) return value;
  if (kind === 'int' && tag === 'float') return Number(value);
  throw new Error(`cannot decode !!${kind} \`${text}\` as a !!${tag}`);
}

function kindOf(value: YamlScalar): string {
  if (value === null) return 'null';
  const kinds = { string: 'str', number: 'float', bigint: 'int', boolean: 'bool' } as const;
  return kinds[typeof value as keyof typeof kinds];
}
