import { createHash } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Unix socket paths are limited to 107 bytes on Linux and 103 on macOS. */
const SOCKET_PATH_MAX = 100;

/** The path of the supervisor's control socket. It is in the temporary directory if the data directory's path is too long. */
export function controlSocketPath(dataDir: string): string {
  const path = join(dataDir, 'naru.sock');
  if (Buffer.byteLength(path) <= SOCKET_PATH_MAX) return path;
  return join(tmpdir(), `naru-${createHash('sha256').update(dataDir).digest('hex').slice(0, 16)}.sock`);
}
