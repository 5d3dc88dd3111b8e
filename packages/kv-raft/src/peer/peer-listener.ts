import type { RequestListener, Server } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { http, https, renewServer, type DynamicTls } from '@naru/component';

export interface PeerListenerOptions {
  /** Upstream's `--listen-peer-urls`. */
  readonly listenUrls: readonly string[];
  readonly tls: DynamicTls;
  /** Require a client certificate signed by the trusted CA. */
  readonly clientCertAuth: boolean;
}

/** The peer port's HTTP and HTTPS servers. */
export class PeerListener implements AsyncDisposable {
  readonly #options: PeerListenerOptions;
  readonly #listener: RequestListener;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();

  constructor(options: PeerListenerOptions, listener: RequestListener) {
    this.#options = options;
    this.#listener = listener;
  }

  /** Binds each URL. Returns the bound addresses. */
  async start(): Promise<readonly { readonly host: string; readonly port: number }[]> {
    const addresses = [];
    for (const listenUrl of this.#options.listenUrls) {
      const url = new URL(listenUrl);
      const server = this.#createServer(url);
      this.#servers.push(server);
      const host = url.hostname.replace(/^\[|\]$/gu, '');
      await new Promise<void>((done, fail) => {
        server.once('error', fail);
        server.listen({ host, port: Number(url.port === '' ? 2380 : url.port) }, () => done());
      });
      addresses.push({ host, port: (server.address() as AddressInfo).port });
    }
    return addresses;
  }

  #createServer(url: URL): Server {
    // A peer stream is one endless request, so only the idle timeout applies to it.
    const limits = { requestTimeout: 0, noDelay: true };
    const server = url.protocol === 'https:' ? this.#createSecure(limits) : http.createServer(limits, this.#listener);
    // Track the raw TCP socket, so that a connection in a TLS handshake cannot delay shutdown.
    server.on('connection', (socket: Socket) => {
      this.#sockets.add(socket);
      socket.on('close', () => this.#sockets.delete(socket));
    });
    return server;
  }

  #createSecure(limits: object): Server {
    const { tls, clientCertAuth } = this.#options;
    const handshake = { requestCert: clientCertAuth, rejectUnauthorized: clientCertAuth };
    const server = https.createServer({ ...limits, ...tls.current, ...handshake }, this.#listener);
    renewServer(server, [tls], () => tls.current);
    return server;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = this.#servers.map((server) => new Promise<void>((done) => server.close(() => done())));
    for (const socket of this.#sockets) socket.destroy();
    await Promise.all(closed);
  }
}
