import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type LookupFunction, type Server, type Socket } from 'node:net';
import { relaySockets, timeoutSignal } from '@naru/component';

/** Short, because a stopped container drops packets instead of refusing connections, which delays failover. */
const CONNECT_TIMEOUT_MS = 1000;
/** The last backend gets longer, since there is no fallback and it may just be slow. */
const LAST_CONNECT_TIMEOUT_MS = 10_000;
const KEEP_ALIVE_MS = 15_000;
const socketOptions = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS };

interface BalancerOptions {
  /** An address, or a server whose listening socket to take over. */
  readonly listen: { readonly host: string; readonly port: number } | Server;
  /** Backend host names, in order of preference. The addresses of one name are used round-robin. */
  readonly hosts: readonly string[];
  readonly port: number;
  readonly lookup: LookupFunction;
  /** The IP family of the backends' addresses. Default: 4. */
  readonly family?: 4 | 6 | undefined;
}

/** Forwards each TCP connection to the first backend that accepts it, and closes it if none does. */
export class TcpBalancer implements AsyncDisposable {
  readonly #options: BalancerOptions;
  readonly #server: Server;
  readonly #clients = new Set<Socket>();
  #turn = 0;

  constructor(options: BalancerOptions) {
    this.#options = options;
    this.#server = createServer({ ...socketOptions, pauseOnConnect: true }, (client) => void this.#forward(client));
  }

  /** Starts listening. @returns the bound port */
  async start(): Promise<number> {
    await once(this.#server.listen(this.#options.listen), 'listening');
    // A failed accept, such as EMFILE, affects only one client.
    this.#server.on('error', () => undefined);
    return (this.#server.address() as AddressInfo).port;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    for (const client of this.#clients) client.destroy();
    await closed;
  }

  async #forward(client: Socket): Promise<void> {
    this.#clients.add(client);
    client.on('error', () => undefined).once('close', () => this.#clients.delete(client));
    const backend = await this.#connect(client);
    if (backend === undefined || client.destroyed) {
      client.destroy();
      backend?.destroy();
      return;
    }
    relaySockets(client, backend);
  }

  async #connect(client: Socket): Promise<Socket | undefined> {
    const turn = this.#turn++;
    const { hosts } = this.#options;
    for (const name of hosts) {
      const addresses = await this.#resolve(name);
      const first = turn % addresses.length;
      const ordered = [...addresses.slice(first), ...addresses.slice(0, first)];
      for (const host of ordered) {
        if (client.destroyed) return undefined;
        const isLast = name === hosts.at(-1) && host === ordered.at(-1);
        const socket = connect({ ...socketOptions, host, port: this.#options.port }).on('error', () => undefined);
        try {
          using signal = timeoutSignal(isLast ? LAST_CONNECT_TIMEOUT_MS : CONNECT_TIMEOUT_MS);
          await once(socket, 'connect', { signal });
          return socket;
        } catch {
          socket.destroy();
        }
      }
    }
    return undefined;
  }

  async #resolve(name: string): Promise<readonly string[]> {
    return await new Promise((resolve) => {
      this.#options.lookup(name, { all: true, family: this.#options.family ?? 4 }, (error, found) => {
        resolve(error === null && Array.isArray(found) ? found.map(({ address }) => address).toSorted() : []);
      });
    });
  }
}
