import { once } from 'node:events';
import type { Server } from 'node:net';
import type { HostPort } from '../process/host-port.ts';
import type { Logger } from '../process/logger.ts';

/** Binds the server and logs its `listening` line. Returns the bound port, which differs from the given one only for port 0. */
export async function listen(
  server: Server,
  { host, port }: HostPort,
  { purpose, logger }: { readonly purpose: string; readonly logger: Logger },
): Promise<number> {
  await once(server.listen(port, host), 'listening');
  const address = server.address();
  const bound = typeof address === 'object' && address !== null ? address.port : port;
  logger.info({ host, port: bound, purpose }, 'listening');
  return bound;
}
