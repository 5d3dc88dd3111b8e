import { createHash } from 'node:crypto';
import { closeSync, openSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const NAME = 'naru.sock';
/** Unix socket paths are limited to 107 bytes on Linux. */
const ADDRESS_BYTES_MAX = 100;

export const controlSocketPath = (dataDir: string): string => join(dataDir, NAME);

const isTooLong = (dataDir: string): boolean => Buffer.byteLength(controlSocketPath(dataDir)) > ADDRESS_BYTES_MAX;

/** An address of the control socket, valid until it is disposed. A long path is shortened through a descriptor of the directory. */
export function controlSocketAddress(dataDir: string): Disposable & { readonly path: string } {
  if (!isTooLong(dataDir)) return { path: controlSocketPath(dataDir), [Symbol.dispose]: () => undefined };
  const fd = openSync(dataDir, 'r');
  return { path: `/proc/self/fd/${fd}/${NAME}`, [Symbol.dispose]: () => closeSync(fd) };
}

/** Where the supervisors of releases up to 022c0b7a listen if the data directory's path is too long. */
export function earlierSocketPath(dataDir: string): string | undefined {
  if (!isTooLong(dataDir)) return undefined;
  return join(tmpdir(), `naru-${createHash('sha256').update(dataDir).digest('hex').slice(0, 16)}.sock`);
}
