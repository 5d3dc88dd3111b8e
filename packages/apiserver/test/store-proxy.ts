import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import type { Store } from './api-fixture.ts';

/** A store behind a proxy that can hold back what its watches tell, or switch to another store. */
export class StoreProxy implements Store {
  readonly #watches = new Set<Socket>();
  readonly #clients = new Set<Socket>();
  readonly #server = createServer((client) => this.#join(client));
  #target: URL;
  #isHeld = false;

  constructor(target: Store) {
    this.#target = new URL(target.clientUrl);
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

  /** Cuts all connections; new ones go to `target`. */
  redirect(target: Store): void {
    this.#target = new URL(target.clientUrl);
    for (const each of this.#clients) each.destroy();
  }

  #join(client: Socket): void {
    this.#clients.add(client);
    const upstream = connect(Number(this.#target.port), this.#target.hostname);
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
    this.#server.close();
    await once(this.#server, 'close');
  }
}
