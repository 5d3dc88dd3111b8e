/** Decodes a header value as UTF-8, the encoding that Go programs use. Node reads and writes header bytes as latin1. */
export function decodeHeader(value: string): string {
  return /[\u0080-\u00FF]/u.test(value) ? Buffer.from(value, 'latin1').toString() : value;
}

export function encodeHeader(value: string): string {
  return Buffer.from(value).toString('latin1');
}
