import { createRequire } from 'node:module';
import { crc32 as zlibCrc32 } from 'node:zlib';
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

interface Checksums {
  readonly crc32: Checksum;
  readonly crc32c: Checksum;
}

function load(): Checksums {
  try {
    return createRequire(import.meta.url)('@node-rs/crc32') as typeof Crc32;
  } catch {
    // The platform has no build of the addon, or Yarn Plug'n'Play installed it and this process lacks Yarn's loader.
    return { crc32: zlibCrc32, crc32c: portableCrc32c() };
  }
}

let checksums: Checksums | undefined;

/** CRC-32C, with the native addon if it can be loaded. */
export function crc32c(bytes: Uint8Array, initial?: number): number {
  return (checksums ??= load()).crc32c(bytes, initial);
}

/** zlib's CRC-32. The addon computes it faster than zlib does, and faster than CRC-32C. */
export function crc32(bytes: Uint8Array, initial?: number): number {
  return (checksums ??= load()).crc32(bytes, initial);
}
