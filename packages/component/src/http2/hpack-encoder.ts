import { staticTable } from './hpack-data.ts';
import type { Header } from './hpack-decoder.ts';

const indexByName: ReadonlyMap<string, number> = new Map(staticTable.map(([name], i) => [name, i + 1]));

/** Encodes a header block without using the dynamic table, so that the result can be cached and reused on any connection. */
export function encodeHeaders(headers: readonly Header[]): Buffer {
  let block = '';
  for (const [name, value] of headers) {
    const index = indexByName.get(name) ?? 0;
    block += integer(index, 4) + (index === 0 ? string(name) : '') + string(value);
  }
  return Buffer.from(block, 'latin1');
}

function string(text: string): string {
  return integer(text.length, 7) + text;
}

/** Encodes an HPACK integer with a `bits`-bit prefix, one character per octet. The first octet's remaining high bits are zero. */
function integer(value: number, bits: number): string {
  const mask = 2 ** bits - 1;
  if (value < mask) return String.fromCharCode(value);
  const octets = [mask];
  let rest = value - mask;
  for (; rest >= 0x80; rest >>>= 7) octets.push((rest & 0x7f) | 0x80);
  return String.fromCharCode(...octets, rest);
}
