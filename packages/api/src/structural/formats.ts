/** The string formats that schemas can specify (k8s.io/kube-openapi/pkg/validation/strfmt). */
import { parseGoDurationMs } from '../go-duration.ts';
import { parseCidr, parseIp } from '../ip.ts';

const matches =
  (pattern: RegExp) =>
  (text: string): boolean =>
    pattern.test(text);
const isUuid = (version = '[0-9a-f]', variant = '[0-9a-f]'): ((text: string) => boolean) =>
  // Safe regex: it has a fixed maximum length.
  matches(new RegExp(`^[0-9a-f]{8}-?[0-9a-f]{4}-?${version}[0-9a-f]{3}-?${variant}[0-9a-f]{3}-?[0-9a-f]{12}$`, 'iu'));

/** Keyed by the format's name without dashes, which are insignificant. */
const formats: Readonly<Record<string, (text: string) => boolean>> = {
  datetime: (text) =>
    isDate(text.slice(0, 10)) && /^T([01]\d|2[0-3]):[0-5]\d:[0-5]\d(.\d+)?(Z|[+-]\d\d:\d\d)$/iu.test(text.slice(10)),
  date: isDate,
  duration: (text) => parseSchemaDurationMs(text) !== undefined,
  email: matches(/^(?:[^\s@<>]+@[^\s@<>]+|[^<>]*<[^\s@<>]+@[^\s@<>]+>)$/u),
  hostname: isHostname,
  ipv4: (text) => text.includes('.') && parseIp(withoutLeadingZeros(text)) !== undefined,
  ipv6: (text) => parseIp(text)?.family === 6,
  cidr: (text) => parseCidr(withoutLeadingZeros(text)) !== undefined,
  mac: (text) =>
    /^(?:[0-9a-f]{2}([:-])(?:[0-9a-f]{2}\1){1,18}[0-9a-f]{2}|(?:[0-9a-f]{4}\.){1,9}[0-9a-f]{4})$/iu.test(text) &&
    [12, 16, 40].includes(text.replaceAll(/[:.-]/gu, '').length),
  uri: (text) => !/\p{Cc}/u.test(text) && (text.startsWith('/') || URL.canParse(text)),
  uuid: isUuid(),
  uuid3: isUuid('3'),
  uuid4: isUuid('4', '[89ab]'),
  uuid5: isUuid('5', '[89ab]'),
  byte: (text) => text.length % 4 === 0 && /^[A-Za-z0-9+/]+={0,2}$/u.test(text),
  password: () => true,
  bsonobjectid: matches(/^[0-9a-f]{24}$/iu),
  isbn: (text) => isIsbn10(text) || isIsbn13(text),
  isbn10: isIsbn10,
  isbn13: isIsbn13,
  creditcard: isCardNumber,
  ssn: matches(/^\d{3}[- ]\d{2}[- ]\d{4}$/u),
  hexcolor: matches(/^#?([0-9a-f]{3}|[0-9a-f]{6})$/iu),
  rgbcolor: matches(/^rgb\((?:\s*(?:[1-9]?\d|1\d\d|2[0-4]\d|25[0-5])\s*(?:,(?!\))|(?=\)))){3}\)$/u),
  k8sshortname: matches(/^(?=.{1,63}$)[a-z0-9]([-a-z0-9]*[a-z0-9])?$/u),
  k8slongname: matches(/^(?=.{1,253}$)[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$/u),
};

export function isKnownFormat(format: string): boolean {
  return Object.hasOwn(formats, format.replaceAll('-', ''));
}

/** Whether the string matches the format. Unknown formats match any string. */
export function hasFormat(format: string, text: string): boolean {
  return !isKnownFormat(format) || (formats[format.replaceAll('-', '')]?.(text) ?? true);
}

function isDate(text: string): boolean {
  const ms = /^\d{4}-\d\d-\d\d$/u.test(text) ? Date.parse(`${text}T00:00:00Z`) : Number.NaN;
  return !Number.isNaN(ms) && new Date(ms).toISOString().startsWith(text);
}

const withoutLeadingZeros = (text: string): string => text.replaceAll(/(?<=^|[./:])0+(?=\d)/gu, '');

/** A single label may have a dash only as its second character. The last of several labels has only letters. */
function isHostname(text: string): boolean {
  const labels = text.split('.');
  if (Buffer.byteLength(text) > 255 || labels.some((label) => Buffer.byteLength(label) > 63)) return false;
  const last = labels.pop() ?? '';
  if (labels.length === 0) return /^[\d\p{S}\p{L}]-?[\d\p{S}\p{L}]*$/u.test(last);
  return /^\p{L}{2,}$/u.test(last) && labels.every((label) => /^(?!-)[\d\p{S}\p{L}-]+(?<!-)$/u.test(label));
}

/** The weighted sum of the digits of a checksummed number, in which X stands for 10. */
const checksum = (digits: string, weigh: (digit: number, index: number) => number): number =>
  Array.from(digits).reduce((sum, digit, i) => sum + weigh(digit === 'X' ? 10 : Number(digit), i), 0);

function isIsbn10(text: string): boolean {
  const digits = text.replaceAll(/[\s-]/gu, '');
  return /^\d{9}[\dX]$/u.test(digits) && checksum(digits, (digit, i) => digit * (i + 1)) % 11 === 0;
}

function isIsbn13(text: string): boolean {
  const digits = text.replaceAll(/[\s-]/gu, '');
  return /^\d{13}$/u.test(digits) && checksum(digits, (digit, i) => digit * (i % 2 === 0 ? 1 : 3)) % 10 === 0;
}

/** The number ranges of Visa, Mastercard, Discover, American Express, Diners Club and JCB. */
const cardRanges = [
  /^4\d{12}(\d{3})?$/u,
  /^5[1-5]\d{14}$/u,
  /^(6011|65\d\d)\d{12}$/u,
  /^3[47]\d{13}$/u,
  /^(30[0-5]|3[68]\d)\d{11}$/u,
  /^(2131|1800|35\d{3})\d{11}$/u,
];

function isCardNumber(text: string): boolean {
  const digits = text.replaceAll(/\D/gu, '');
  const luhn = (digit: number, i: number): number =>
    (digits.length - i) % 2 === 1 ? digit : digit * 2 - (digit > 4 ? 9 : 0);
  return cardRanges.some((range) => range.test(digits)) && checksum(digits, luhn) % 10 === 0;
}

const wordUnitsMs: readonly (readonly [RegExp, number])[] = [
  [/^(ns$|nano)/u, 1e-6],
  [/^([uµ]s$|micro)/u, 1e-3],
  [/^(ms$|milli)/u, 1],
  [/^(s$|sec)/u, 1000],
  [/^(m$|min)/u, 60_000],
  [/^(hr?$|hour)/u, 3_600_000],
  [/^(d$|day)/u, 86_400_000],
  [/^(wk?$|week)/u, 604_800_000],
];

/** Parses the `duration` format: Go's syntax, or amounts with units in words, such as `3 days`. */
export function parseSchemaDurationMs(text: string): number | undefined {
  let total = parseGoDurationMs(text);
  if (total !== undefined) return total;
  for (const [, amount, word = ''] of text.matchAll(/(?<!\d)(\d+)\s*([A-Za-zµ]+)/gu)) {
    const [, unitMs] = wordUnitsMs.find(([pattern]) => pattern.test(word.toLowerCase())) ?? [];
    if (unitMs !== undefined) total = (total ?? 0) + Number(amount) * unitMs;
  }
  return total;
}
