import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';
import type { Duplex } from 'node:stream';
import { InProcessNetwork, type Store } from '@naru/testkit';

/** A proxy for a store that can hold back watch events, or switch to another store. */
export class StoreProxy implements Store {
  readonly #watches = new Set<Duplex>();
  readonly #clients = new Set<Duplex>();
  readonly #server = createServer((client) => this.#join(client));
  readonly #network = new InProcessNetwork();
  readonly connect = this.#network.connectTo({ accept: (client) => this.#join(client) });
  #target: Store;
  #isHeld = false;

  constructor(target: Store) {
    this.#target = target;
  }

  get clientUrl(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async listen(): Promise<this> {
    this.#server.listen(0, '127.0.0.1');
    await once(this.#server, 'listening');
    return this;
  }

  hold(): void {
    this.#isHeld = true;
    for (const each of this.#watches) each.pause();
  }

  release(): void {
    this.#isHeld = false;
    for (const each of this.#watches) each.resume();
  }

  /** Closes all connections; new ones go to `target`. */
  redirect(target: Store): void {
    this.#target = target;
    for (const each of this.#clients) each.destroy();
  }

  #join(client: Duplex): void {
    this.#clients.add(client);
    const { port, hostname } = new URL(this.#target.clientUrl);
    const upstream = this.#target.connect?.() ?? connect(Number(port), hostname);
    client.on('data', (bytes: Buffer) => {
      if (bytes.includes('POST /v3/watch')) this.#watches.add(upstream);
      upstream.write(bytes);
      if (this.#isHeld && this.#watches.has(upstream)) upstream.pause();
    });
    upstream.on('data', (bytes) => client.write(bytes));
    const end = (): void => {
      this.#watches.delete(upstream);
      this.#clients.delete(client);
      client.destroy();
      upstream.destroy();
    };
    for (const socket of [client, upstream]) socket.on('error', end).on('close', end);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#network[Symbol.dispose]();
    this.#server.close();
    await once(this.#server, 'close');
  }
}
