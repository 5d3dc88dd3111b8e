import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import type { HostPort } from '../process/host-port.ts';
import type { Logger } from '../process/logger.ts';

interface ListenOptions {
  readonly purpose: string;
  readonly logger: Logger;
  /** Sets SO_REUSEPORT, unless the port is 0: the kernel could then pick a port that another server shares. */
  readonly reusePort?: boolean;
}

/** Binds the server and logs its `listening` line. Returns the bound port, which differs from the given one only for port 0. */
export async function listen(
  server: Server,
  { host, port }: HostPort,
  { purpose, logger, reusePort = false }: ListenOptions,
): Promise<number> {
  await once(server.listen({ port, host, reusePort: reusePort && port !== 0 }), 'listening');
  const address = server.address();
  const bound = typeof address === 'object' && address !== null ? address.port : port;
  logger.info({ host, port: bound, purpose }, 'listening');
  return bound;
}

/** Whether a TCP address has a listener. One that would share it by SO_REUSEPORT counts too, unless `reusePort` is set. */
export async function isPortInUse({ host, port }: HostPort, { reusePort = false } = {}): Promise<boolean> {
  const server = createServer((socket) => socket.destroy());
  try {
    await once(server.listen({ port, host, reusePort }), 'listening');
    server.close();
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EADDRINUSE';
  }
}
