import { createRequire } from 'node:module';
import type * as Crc32 from '@node-rs/crc32';

type Checksum = (bytes: Uint8Array, initial?: number) => number;

/** The Castagnoli polynomial, with its bits reversed. */
const POLYNOMIAL = 0x82_f6_3b_78;

/** Returns a table-driven CRC-32C in JavaScript. */
export function portableCrc32c(): Checksum {
  const table = Int32Array.from({ length: 256 }, (_, byte) => {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ ((crc & 1) * POLYNOMIAL);
    return crc;
  });
  return (bytes, initial = 0) => {
    let crc = ~initial;
    for (let i = 0; i < bytes.length; i++) crc = (crc >>> 8) ^ (table[(crc ^ (bytes[i] ?? 0)) & 0xff] ?? 0);
    return ~crc >>> 0;
  };
}

function load(): Checksum {
  try {
    return (createRequire(import.meta.url)('@node-rs/crc32') as typeof Crc32).crc32c;
  } catch {
    // The platform has no build of the addon, or Yarn Plug'n'Play installed it and this process lacks Yarn's loader.
    return portableCrc32c();
  }
}

let checksum: Checksum | undefined;

/** CRC-32C, with the native addon if it can be loaded. */
export function crc32c(bytes: Uint8Array, initial?: number): number {
  return (checksum ??= load())(bytes, initial);
}
