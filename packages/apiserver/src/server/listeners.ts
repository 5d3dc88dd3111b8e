import { once } from 'node:events';
import { createServer, Server, type AddressInfo } from 'node:net';
import { Server as TlsServer } from 'node:tls';

/**
 * Node accepts one connection per listening socket in each turn of its event loop, and the turns of a busy server are long. With a
 * single socket, the watches that come over from a stopped server keep heartbeats and Leases waiting in its queue for seconds.
 */
const SOCKETS_PER_ADDRESS = 16;

/** The listening sockets of an HTTP server. Other API servers may share their port. */
export class Listeners {
  readonly #server: Server;
  readonly #listeners: Server[] = [];

  constructor(server: Server) {
    this.#server = server;
  }

  /** @returns the port, which the system chooses when asked for 0 */
  async listen(hosts: readonly string[], wantedPort: number): Promise<number> {
    // A chosen port is not shared: the system might choose that of another cluster.
    const reusePort = wantedPort !== 0;
    let port = wantedPort;
    for (const host of hosts)
      for (let i = 0; i < (reusePort ? SOCKETS_PER_ADDRESS : 1); i++) {
        // An HTTP server enforces its timeouts only once it listens itself.
        const listener = this.#listeners.length === 0 ? this.#server : this.#newListener();
        await once(listener.listen({ host, port, reusePort }), 'listening');
        // A failed accept, for want of file descriptors for instance, costs that connection alone.
        this.#listeners.push(listener.on('error', () => {}));
        ({ port } = listener.address() as AddressInfo);
      }
    return port;
  }

  /** Stops listening at once. Unlike an HTTP server's close it leaves the connections open, and resolves when they have ended. */
  async close(): Promise<void> {
    await Promise.all(this.#listeners.map(async (each) => await once(Server.prototype.close.call(each), 'close')));
  }

  /** Its sockets have the options that the HTTP server gives its own. */
  #newListener(): Server {
    const options = { noDelay: true, allowHalfOpen: !(this.#server instanceof TlsServer) };
    return createServer(options, (socket) => this.#server.emit('connection', socket));
  }
}
