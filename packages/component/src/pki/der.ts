/** The part of ASN.1's Distinguished Encoding Rules (X.690) that certificates need. A value is a tag, a length and the content. */

export const tags = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  null: 0x05,
  oid: 0x06,
  utf8String: 0x0c,
  numericString: 0x12,
  printableString: 0x13,
  t61String: 0x14,
  ia5String: 0x16,
  utcTime: 0x17,
  generalizedTime: 0x18,
  universalString: 0x1c,
  bmpString: 0x1e,
  sequence: 0x30,
  set: 0x31,
} as const;

export type Tag = keyof typeof tags;

/** Encodes a value. A number is a context-specific tag. Strings are written as UTF-8. */
export function der(tag: Tag | number, ...parts: readonly (Buffer | string | readonly number[])[]): Buffer {
  const content = Buffer.concat(parts.map((part) => Buffer.from(part as Buffer)));
  const length = digitsOf(content.length, 256);
  if (content.length >= 0x80) length.unshift(0x80 + length.length);
  return Buffer.concat([Buffer.from([typeof tag === 'number' ? tag : tags[tag], ...length]), content]);
}

function digitsOf(value: number, base: number): number[] {
  return value < base ? [value] : [...digitsOf(Math.floor(value / base), base), value % base];
}

/** Encodes an object identifier such as `2.5.4.3`. @throws Error if it is malformed. */
export function oid(text: string): Buffer {
  if (!/^[012](\.\d+)+$/u.test(text)) throw new Error(`invalid object identifier ${JSON.stringify(text)}`);
  const [first = 0, second = 0, ...rest] = text.split('.').map(Number);
  const arcs = [40 * first + second, ...rest].map((arc) => digitsOf(arc, 128));
  return der('oid', ...arcs.map((arc) => arc.map((digit, i) => (i < arc.length - 1 ? 0x80 + digit : digit))));
}

/** The content of the value at the start of `bytes`, and the value's total length. */
export function contentOf(bytes: Buffer): { readonly content: Buffer; readonly end: number } {
  const first = bytes.readUInt8(1);
  const start = first < 0x80 ? 2 : 2 + first - 0x80;
  const end = start + (first < 0x80 ? first : bytes.readUIntBE(2, start - 2));
  return { content: bytes.subarray(start, end), end };
}

/** The encoded values inside a constructed value. */
export function membersOf(value: Buffer | undefined): Buffer[] {
  const members: Buffer[] = [];
  for (let rest = value && contentOf(value).content; rest !== undefined && rest.length > 0;) {
    const { end } = contentOf(rest);
    members.push(rest.subarray(0, end));
    rest = rest.subarray(end);
  }
  return members;
}
