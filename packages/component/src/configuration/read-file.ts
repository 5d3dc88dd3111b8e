/** Reads the files that flags and configuration files name. A pipe works too, and a device such as /dev/zero is refused quickly. */
import { closeSync, createReadStream, openSync, readSync } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { decodeText } from './decode-text.ts';

const BYTES_MAX = 4 << 20;
const CHUNK_BYTES = 1 << 14;

const tooLarge = (path: string): Error => new Error(`${path} is larger than ${BYTES_MAX >> 20} MiB`);

/** @throws Error that names the file. */
export async function readBytes(path: string): Promise<Buffer> {
  const bytes = await buffer(createReadStream(path, { end: BYTES_MAX }));
  if (bytes.length > BYTES_MAX) throw tooLarge(path);
  return bytes;
}

/** Reads a UTF-8 or UTF-16 text file. @throws Error that names the file. */
export async function readText(path: string): Promise<string> {
  const bytes = await readBytes(path);
  try {
    return decodeText(bytes);
  } catch (error) {
    throw new Error(`${path}: ${(error as Error).message}`, { cause: error });
  }
}

/**
 * Reads a format whose content is ASCII, such as PEM, a token or resolv.conf. Its comments may be in any encoding. The read is
 * synchronous because these files are polled, and an asynchronous one would wake two threads four times.
 * @throws Error that names the file.
 */
export function readAsciiText(path: string): string {
  const chunks: Buffer[] = [];
  const fd = openSync(path, 'r');
  try {
    for (let total = 0; total <= BYTES_MAX;) {
      const chunk = Buffer.allocUnsafe(CHUNK_BYTES);
      const length = readSync(fd, chunk);
      if (length === 0) return decodeText(Buffer.concat(chunks), { fatal: false });
      chunks.push(chunk.subarray(0, length));
      total += length;
    }
  } finally {
    closeSync(fd);
  }
  throw tooLarge(path);
}
