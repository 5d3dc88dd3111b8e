import type { Server, Socket } from 'node:net';
import type { Logger } from '@naru/component';

/** Limits the client connections of all listeners together. At the limit, a new connection is closed before its TLS handshake. */
export class ConnectionLimit {
  readonly #max: number;
  readonly #logger: Logger;
  readonly #servers = new Set<Server>();
  #open = 0;
  #hasWarned = false;

  /** A `max` of 0 means no limit. */
  constructor(max: number, logger: Logger) {
    this.#max = max || Infinity;
    this.#logger = logger;
  }

  /** Counts the server's connections until it closes. */
  add(server: Server): void {
    this.#servers.add(server);
    this.#apply();
    server.once('close', () => this.#servers.delete(server));
    server.on('connection', (socket: Socket) => {
      if (++this.#open === this.#max) this.#apply();
      socket.once('close', () => {
        if (this.#open-- === this.#max) this.#apply();
        if (this.#open <= this.#max / 2) this.#hasWarned = false;
      });
    });
    server.on('drop', () => {
      if (!this.#hasWarned) this.#logger.warn({ max: this.#max }, 'refusing connections; see --max-connections');
      this.#hasWarned = true;
    });
  }

  #apply(): void {
    for (const server of this.#servers) server.maxConnections = this.#open < this.#max ? Infinity : 0;
  }
}
