import { createRequire } from 'node:module';
import type * as Crc32 from '@node-rs/crc32';

let addon: typeof Crc32 | undefined;

/** CRC-32C. The native addon is loaded at first use, so a store in memory also runs on platforms that have no build of it. */
export function crc32c(bytes: Uint8Array, initial?: number): number {
  addon ??= createRequire(import.meta.url)('@node-rs/crc32') as typeof Crc32;
  return addon.crc32c(bytes, initial);
}
