/**
 * resource.Quantity (k8s.io/apimachinery/pkg/api/resource): exact fixed-point numbers with a decimal, binary or exponent
 * suffix. Parsing, rounding, limits and the canonical text are upstream's.
 *
 *     quantity = [ "+" | "-" ] DIGITS [ "." DIGITS ] suffix
 *     suffix   = "Ki" … "Ei" | "n" | "u" | "m" | "" | "k" | "M" | "G" | "T" | "P" | "E" | ( "e" | "E" ) INTEGER
 */
type QuantityFormat = 'DecimalSI' | 'BinarySI' | 'DecimalExponent';

const NANO = 1_000_000_000n;
const MILLI_IN_NANO = 1_000_000n;
const INT64_MAX_IN_NANO = (2n ** 63n - 1n) * NANO;
/** The number of digits that upstream parses into an int64. Longer values are capped at the largest int64. */
const INT64_DIGITS = 18;
/** More than the 28 digits of the cap in nano-units, plus the 60 that the suffix Ei can move before the point. */
const DIGITS_MAX = 100;
/** Beyond this power of ten, a result is one nano-unit or the cap. */
const POWER_MAX = 200;

const formatError = "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'";
const suffixError = "unable to parse quantity's suffix";

interface Suffix {
  readonly base: 2 | 10;
  readonly exponent: number;
  readonly format: QuantityFormat;
}

const binarySuffixes = ['', 'Ki', 'Mi', 'Gi', 'Ti', 'Pi', 'Ei'] as const;
const decimalSuffixes = ['n', 'u', 'm', '', 'k', 'M', 'G', 'T', 'P', 'E'] as const;

const suffixes: ReadonlyMap<string, Suffix> = new Map([
  ...binarySuffixes
    .slice(1)
    .map((text, i): [string, Suffix] => [text, { base: 2, exponent: (i + 1) * 10, format: 'BinarySI' }]),
  ...decimalSuffixes.map((text, i): [string, Suffix] => [
    text,
    { base: 10, exponent: (i - 3) * 3, format: 'DecimalSI' },
  ]),
]);

function parseSuffix(text: string): Suffix | undefined {
  const known = suffixes.get(text);
  if (known !== undefined) return known;
  const [, sign = '', digits] = /^[eE]([+-]?)0*(0|[1-9][0-9]{0,18})$/u.exec(text) ?? [];
  if (digits === undefined) return undefined;
  // Upstream parses an int64 and truncates it to an int32.
  const exponent = BigInt(sign + digits);
  if (BigInt.asIntN(64, exponent) !== exponent) return undefined;
  return { base: 10, exponent: Number(BigInt.asIntN(32, exponent)), format: 'DecimalExponent' };
}

/** Quotient rounded away from zero. */
function divideUp(value: bigint, by: bigint): bigint {
  const quotient = value / by;
  if (value % by === 0n) return quotient;
  return value < 0n ? quotient - 1n : quotient + 1n;
}

const shape = /^([+-]?)0*([1-9][0-9]*)?(?:\.([0-9]*))?((?:(?:[eEinumkKMGTP]+[-+]?|[-+])[0-9]*)?)$/u;

/** Computes `digits` × 10^`exponent` × 2^`shift`, rounded up, in time that is linear in the digits and independent of the exponent. */
function scale(digits: string, exponent: number, shift: number): bigint {
  const significant = digits.replace(/^0+/u, '');
  if (significant === '') return 0n;
  // Further digits decide only whether to round up, so one digit stands for them all.
  const kept = significant.slice(0, DIGITS_MAX) + (/[1-9]/u.test(significant.slice(DIGITS_MAX)) ? '1' : '');
  const power = exponent + significant.length - kept.length;
  const value = BigInt(kept) << BigInt(shift);
  const factor = 10n ** BigInt(Math.min(Math.abs(power), POWER_MAX));
  return power >= 0 ? value * factor : divideUp(value, factor);
}

/** Fast path: a small whole number with a common suffix, which needs neither rounding nor a cap. */
const wholeAmount = /^([0-9]{1,6})([mkMG]?|[KMG]i)$/u;
const nanosPerUnit: ReadonlyMap<string, bigint> = new Map(
  [...suffixes].map(([text, { base, exponent }]) => [
    text,
    base === 2 ? NANO << BigInt(exponent) : 10n ** BigInt(exponent + 9),
  ]),
);

/** Parses a quantity into nano-units, rounded away from zero. Returns an error message if the text is invalid. */
function parseNanos(text: string): { readonly nanos: bigint; readonly format: QuantityFormat } | string {
  const whole = wholeAmount.exec(text);
  if (whole !== null) {
    const unit = whole[2] ?? '';
    const nanos = BigInt(Number(whole[1])) * (nanosPerUnit.get(unit) ?? NANO);
    return { nanos, format: unit.length === 2 ? 'BinarySI' : 'DecimalSI' };
  }
  const match = text === '' ? null : shape.exec(text);
  if (match === null) return formatError;
  const [, sign, integer = '', fraction = '', suffixText = ''] = match;
  const suffix = parseSuffix(suffixText);
  if (suffix === undefined) return suffixError;
  const [exponent, shift] = suffix.base === 2 ? [0, suffix.exponent] : [suffix.exponent, 0];
  let nanos = scale(integer + fraction, exponent - fraction.length + 9, shift);
  const exactInInt64 =
    suffix.base === 10 && Math.max(integer.length, 1) + fraction.length <= INT64_DIGITS && nanos < 10n ** 36n;
  if (nanos > INT64_MAX_IN_NANO && !exactInInt64) nanos = INT64_MAX_IN_NANO;
  return { nanos: sign === '-' ? -nanos : nanos, format: suffix.format };
}

function canonicalDecimal(nanos: bigint, format: QuantityFormat): string {
  let mantissa = nanos;
  let exponent = -9;
  while (mantissa % 1000n === 0n) {
    mantissa /= 1000n;
    exponent += 3;
  }
  const suffix = decimalSuffixes[exponent / 3 + 3];
  if (format === 'DecimalSI' && suffix !== undefined) return `${mantissa}${suffix}`;
  return exponent === 0 ? `${mantissa}` : `${mantissa}e${exponent}`;
}

function canonical(nanos: bigint, format: QuantityFormat): string {
  if (nanos === 0n) return '0';
  if (format !== 'BinarySI') return canonicalDecimal(nanos, format);
  const whole = nanos / NANO;
  // Small and fractional amounts use the decimal format, to avoid losing precision.
  if (nanos % NANO !== 0n || (whole > -1024n && whole < 1024n)) return canonicalDecimal(nanos, 'DecimalSI');
  let mantissa = whole;
  let power = 0;
  while (mantissa % 1024n === 0n && power < 6) {
    mantissa /= 1024n;
    power++;
  }
  return `${mantissa}${binarySuffixes[power] ?? ''}`;
}

/** An exact, immutable quantity. As upstream, a sum keeps the format of its left operand unless that is zero. */
export class Quantity {
  readonly nanos: bigint;
  readonly format: QuantityFormat;

  constructor(nanos: bigint, format: QuantityFormat = 'DecimalSI') {
    this.nanos = nanos;
    this.format = format;
  }

  /** Returns -1, 0 or 1 if this quantity is less than, equal to or greater than `other`. */
  compare(other: Quantity): number {
    return this.nanos < other.nanos ? -1 : this.nanos > other.nanos ? 1 : 0;
  }

  equals(other: Quantity): boolean {
    return this.nanos === other.nanos;
  }

  add(other: Quantity): Quantity {
    return new Quantity(this.nanos + other.nanos, this.nanos === 0n ? other.format : this.format);
  }

  sub(other: Quantity): Quantity {
    return new Quantity(this.nanos - other.nanos, this.nanos === 0n ? other.format : this.format);
  }

  negate(): Quantity {
    return new Quantity(-this.nanos, this.format);
  }

  get isZero(): boolean {
    return this.nanos === 0n;
  }

  get sign(): -1 | 0 | 1 {
    return this.nanos === 0n ? 0 : this.nanos < 0n ? -1 : 1;
  }

  /** The value in whole units, rounded away from zero. Exact up to 2^53. */
  value(): number {
    return Number(divideUp(this.nanos, NANO));
  }

  /** The value in milli-units, rounded away from zero. Exact up to 2^53. */
  milliValue(): number {
    return Number(divideUp(this.nanos, MILLI_IN_NANO));
  }

  toNumber(): number {
    return Number(this.nanos / NANO) + Number(this.nanos % NANO) / 1e9;
  }

  /** The canonical form: an integer with the largest suffix that loses no precision. */
  toString(): string {
    return canonical(this.nanos, this.format);
  }

  toJSON(): string {
    return this.toString();
  }
}

export class QuantityError extends Error {
  override readonly name = 'QuantityError';
}

/** Parses a quantity; throws QuantityError with upstream's message. */
export function parseQuantity(value: string | number): Quantity {
  const parsed = parseNanos(typeof value === 'number' ? String(value) : value.trim());
  if (typeof parsed === 'string') throw new QuantityError(parsed);
  return new Quantity(parsed.nanos, parsed.format);
}

/** Parses a quantity; returns undefined if it is invalid. */
export function tryParseQuantity(value: string | number): Quantity | undefined {
  const parsed = parseNanos(String(value).trim());
  return typeof parsed === 'string' ? undefined : new Quantity(parsed.nanos, parsed.format);
}

export const zeroQuantity = new Quantity(0n);

/** Builds a quantity from whole units. */
export function newQuantity(value: number, format: QuantityFormat = 'DecimalSI'): Quantity {
  return new Quantity(BigInt(value) * NANO, format);
}

/** Builds a quantity from milli-units. */
export function newMilliQuantity(milliValue: number, format: QuantityFormat = 'DecimalSI'): Quantity {
  return new Quantity(BigInt(milliValue) * MILLI_IN_NANO, format);
}

/** Fast path: matches common strings that are already canonical and need no parsing. */
const plainlyCanonical = /^(?:0|[1-9][0-9]{0,2}(?:m|k|M|G|Ki|Mi|Gi)?)$/u;

/** The canonical text of a quantity; throws QuantityError with upstream's message. */
export function canonicalQuantity(value: string | number): string {
  if (typeof value === 'string' && plainlyCanonical.test(value)) return value;
  return parseQuantity(value).toString();
}
