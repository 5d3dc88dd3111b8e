import { closeSync, mkdtempSync, openSync, rmdirSync, symlinkSync, unlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const NAME = 'naru.sock';
/** Unix socket paths are limited to 107 bytes on Linux, and to 103 on macOS. */
const ADDRESS_BYTES_MAX = 100;

export const controlSocketPath = (dataDir: string): string => join(dataDir, NAME);

const isTooLong = (dataDir: string): boolean => Buffer.byteLength(controlSocketPath(dataDir)) > ADDRESS_BYTES_MAX;

/** A link in a private directory. The temporary directory of macOS has about 50 bytes. */
function throughLink(dataDir: string): Disposable & { readonly path: string } {
  const directory = mkdtempSync(join(tmpdir(), 'naru-'));
  const link = join(directory, 'data');
  symlinkSync(dataDir, link);
  return {
    path: join(link, NAME),
    [Symbol.dispose]() {
      try {
        unlinkSync(link);
        rmdirSync(directory);
      } catch {
        // macOS deletes old temporary files.
      }
    },
  };
}

/** An address of the control socket, valid until it is disposed. A long path is shortened through a descriptor or a link. */
export function controlSocketAddress(dataDir: string): Disposable & { readonly path: string } {
  if (!isTooLong(dataDir)) return { path: controlSocketPath(dataDir), [Symbol.dispose]: () => undefined };
  if (process.platform !== 'linux') return throughLink(dataDir);
  const fd = openSync(dataDir, 'r');
  return { path: `/proc/self/fd/${fd}/${NAME}`, [Symbol.dispose]: () => closeSync(fd) };
}
