import { Buffer } from 'node:buffer';

/** Returns the range_end that selects all keys with `prefix`. It is a zero byte (unbounded) for an empty or all-0xff prefix. */
export function prefixRangeEnd(prefix: Buffer): Buffer {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const byte = prefix[i] ?? 0;
    if (byte < 0xff) {
      const end = Buffer.from(prefix.subarray(0, i + 1));
      end[i] = byte + 1;
      return end;
    }
  }
  return Buffer.from([0]);
}
