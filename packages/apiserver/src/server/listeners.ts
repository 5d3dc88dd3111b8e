import { once } from 'node:events';
import { createServer, Server, type AddressInfo } from 'node:net';
import { Server as TlsServer } from 'node:tls';

/**
 * Node accepts one connection per listening socket in each event loop turn, and a busy server's turns are long. With a single
 * socket, watches that reconnect from a stopped server would delay heartbeats and Lease renewals in the accept queue for seconds.
 */
const SOCKETS_PER_ADDRESS = 16;

/** The listening sockets of an HTTP server. Other API servers may share their port. */
export class Listeners {
  readonly #server: Server;
  readonly #listeners: Server[] = [];

  constructor(server: Server) {
    this.#server = server;
  }

  /** @returns the bound port, which the OS picks if `wantedPort` is 0 */
  async listen(hosts: readonly string[], wantedPort: number): Promise<number> {
    // Do not use SO_REUSEPORT with port 0, because the OS might pick another cluster's port. Node rejects it on macOS and Windows.
    const reusePort = wantedPort !== 0 && process.platform === 'linux';
    let port = wantedPort;
    for (const host of hosts)
      for (let i = 0; i < (reusePort ? SOCKETS_PER_ADDRESS : 1); i++) {
        // The first listener is the HTTP server itself, because it enforces its timeouts only while it listens.
        const listener = this.#listeners.length === 0 ? this.#server : this.#newListener();
        await once(listener.listen({ host, port, reusePort }), 'listening');
        // A failed accept, such as when file descriptors run out, loses only that connection.
        this.#listeners.push(listener.on('error', () => {}));
        ({ port } = listener.address() as AddressInfo);
      }
    return port;
  }

  /** Stops listening immediately. Unlike `http.Server.close`, it leaves connections open, and resolves when they have ended. */
  async close(): Promise<void> {
    await Promise.all(this.#listeners.map(async (each) => await once(Server.prototype.close.call(each), 'close')));
  }

  /** Creates an extra listener that hands its connections to the HTTP server, with the same socket options. */
  #newListener(): Server {
    const options = { noDelay: true, allowHalfOpen: !(this.#server instanceof TlsServer) };
    return createServer(options, (socket) => this.#server.emit('connection', socket));
  }
}
