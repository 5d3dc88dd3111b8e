import { once } from 'node:events';
import { createServer, isIPv6, Server, type AddressInfo } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import { listeningSockets } from '@naru/node';

/**
 * Node accepts one connection per listening socket in each event loop turn, and a busy server's turns are long. With a single
 * socket, watches that reconnect from a stopped server would delay heartbeats and Lease renewals in the accept queue for seconds.
 */
const SOCKETS_PER_ADDRESS = 16;

/** The listening sockets of an HTTP server. Other API servers may share their port. */
export class Listeners {
  readonly #server: Server;
  readonly #listeners: Server[] = [];
  #address: { readonly hosts: readonly string[]; readonly port: number; readonly reusePort: boolean } | undefined;
  #isSuspended = false;

  constructor(server: Server) {
    this.#server = server;
  }

  /** Whether other servers can listen on the port too. */
  get isShared(): boolean {
    return this.#address?.reusePort === true;
  }

  get isSuspended(): boolean {
    return this.#isSuspended;
  }

  /** @returns the bound port, which the OS picks if `wantedPort` is 0 */
  async listen(hosts: readonly string[], wantedPort: number): Promise<number> {
    // Do not use SO_REUSEPORT with port 0, because the OS might pick another cluster's port. Node rejects it on macOS and Windows.
    const reusePort = wantedPort !== 0 && process.platform === 'linux';
    let port = wantedPort;
    let count = 0;
    for (const host of hosts)
      for (let i = 0; i < (reusePort ? SOCKETS_PER_ADDRESS : 1); i++) {
        const listener = (this.#listeners[count++] ??= this.#newListener());
        await once(listener.listen({ host, port, reusePort }), 'listening');
        ({ port } = listener.address() as AddressInfo);
      }
    this.#address = { hosts, port, reusePort };
    return port;
  }

  /** Whether another server listens on the same addresses and port. */
  async hasOtherServer(): Promise<boolean> {
    const { hosts = [], port } = this.#address ?? {};
    const inodes = (await listeningSockets(process.pid, 'tcp'))
      .filter((each) => each.port === port)
      .filter(({ address }) => (isIPv6(address) ? hosts.some(isIPv6) : hosts.includes(address)))
      .map(({ inode }) => inode);
    return new Set(inodes).size > this.#listeners.filter(({ listening }) => listening).length;
  }

  /** Leaves new connections to the other servers on the port, until `resume`. */
  suspend(): void {
    this.#isSuspended = true;
    for (const each of this.#listeners) if (each.listening) Server.prototype.close.call(each);
  }

  async resume(): Promise<void> {
    const { hosts = [], port = 0 } = this.#address ?? {};
    try {
      await this.listen(hosts, port);
      this.#isSuspended = false;
    } catch (error) {
      this.suspend();
      throw error;
    }
  }

  /** Stops listening immediately. Unlike `http.Server.close`, it leaves connections open, and resolves when they have ended. */
  async close(): Promise<void> {
    await Promise.all(this.#listeners.map(async (each) => await once(Server.prototype.close.call(each), 'close')));
  }

  /** An extra listener hands its connections to the HTTP server, with the same socket options. */
  #newListener(): Server {
    const options = { noDelay: true, allowHalfOpen: !(this.#server instanceof TlsServer) };
    // The first listener is the HTTP server itself, because it enforces its timeouts only while it listens.
    const listener =
      this.#listeners.length === 0
        ? this.#server
        : createServer(options, (socket) => this.#server.emit('connection', socket));
    // A failed accept, such as when file descriptors run out, loses only that connection.
    return listener.on('error', () => {});
  }
}
