import { connect, type Socket } from 'node:net';
import { connect as connectTls, type ConnectionOptions } from 'node:tls';
import { startTimeout, type Clock } from '@naru/component';
import type { ConnectOptions } from './backend.ts';

export interface DialerOptions {
  /** HOST:PORT, with an IP address or a host name. */
  readonly address: string;
  /** The ALPN protocol to offer over TLS; undefined connects without TLS. */
  readonly alpn: 'http/1.1' | 'h2' | undefined;
  /** Called for each TLS connection. */
  readonly tlsOptions: () => ConnectionOptions;
  readonly localAddressFor: ((backendHost: string) => string | undefined) | undefined;
  readonly clock: Clock;
}

/** Opens the TCP or TLS connections to one endpoint. */
export class Dialer {
  readonly #options: DialerOptions;
  readonly #sockets = new Set<Socket>();

  constructor(options: DialerOptions) {
    this.#options = options;
  }

  get isTls(): boolean {
    return this.#options.alpn !== undefined;
  }

  /** The number of sockets that are connecting or open. */
  get size(): number {
    return this.#sockets.size;
  }

  /**
   * Connects, and calls `handshake` with the socket. The timeout covers both.
   */
  async dial<T>({ serverName, timeoutMs }: ConnectOptions, handshake: (socket: Socket) => T | Promise<T>): Promise<T> {
    const socket = this.#open(serverName);
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    this.#sockets.add(socket);
    socket.on('error', reject).once('close', () => {
      this.#sockets.delete(socket);
      reject(new Error('connection closed'));
    });
    const shake = async (): Promise<T> => await handshake(socket.setNoDelay(true));
    socket.once(this.isTls ? 'secureConnect' : 'connect', () => void shake().then(resolve, reject));
    const timedOut = (): void => reject(new Error('connect timeout'));
    const cancel = timeoutMs === 0 ? undefined : startTimeout(timeoutMs, timedOut, this.#options.clock);
    try {
      return await promise;
    } catch (error) {
      socket.destroy();
      throw error;
    } finally {
      cancel?.();
    }
  }

  destroy(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #open(serverName: string): Socket {
    const { address, alpn, tlsOptions, localAddressFor } = this.#options;
    const colon = address.lastIndexOf(':');
    const host = address.slice(0, colon).replaceAll(/[[\]]/gu, '');
    const localAddress = localAddressFor?.(host);
    const target = {
      host,
      port: Number(address.slice(colon + 1)),
      ...(localAddress === undefined ? {} : { localAddress }),
    };
    if (alpn === undefined) return connect(target);
    return connectTls({ ...target, servername: serverName, ALPNProtocols: [alpn], ...tlsOptions() });
  }
}
