import { connect, type ClientHttp2Session, type ClientSessionOptions } from 'node:http2';
import type { Socket } from 'node:net';

/** Stream IDs have 31 bits, and a client uses the odd ones. A connection is replaced before they run out. */
const REQUESTS_MAX = 2 ** 29;

export interface PooledConnection {
  readonly session: ClientHttp2Session;
  readonly socket: Socket;
  readonly serverName: string;
  /** Undefined until the server's settings have arrived. */
  streamsMax: number | undefined;
  streams: number;
  requests: number;
  /** Set by an owner that closes idle connections. */
  lastUsedAt: number;
}

interface Http2PoolOptions {
  readonly origin: string;
  readonly session: ClientSessionOptions;
  /** The concurrent streams to use per connection, given the server's limit. */
  readonly streamsMaxOf: (serverLimit: number) => number;
}

/** The HTTP/2 connections to one server, which requests share up to the stream limit. The owner dials, and sends the requests. */
export class Http2Pool {
  readonly connections = new Set<PooledConnection>();
  readonly #options: Http2PoolOptions;

  constructor(options: Http2PoolOptions) {
    this.#options = options;
  }

  /** Starts a session on a connected socket. It has capacity after its `remoteSettings` event, and is removed when the socket closes. */
  add(socket: Socket, serverName = ''): PooledConnection {
    const { origin, streamsMaxOf } = this.#options;
    const session = connect(origin, { ...this.#options.session, createConnection: () => socket });
    const usage = { streamsMax: undefined, streams: 0, requests: 0, lastUsedAt: Infinity };
    const connection: PooledConnection = { session, socket, serverName, ...usage };
    // Node emits this after the socket has closed. The session's streams report the error.
    session.on('error', () => {});
    session.on('remoteSettings', ({ maxConcurrentStreams = Infinity }) => {
      connection.streamsMax = streamsMaxOf(maxConcurrentStreams);
    });
    socket.once('close', () => this.connections.delete(connection));
    this.connections.add(connection);
    return connection;
  }

  /** The oldest connection with capacity for another stream. */
  find(serverName = ''): PooledConnection | undefined {
    for (const each of this.connections) {
      const isUsable = !each.session.closed && !each.session.destroyed && each.requests < REQUESTS_MAX;
      if (isUsable && each.serverName === serverName && each.streams < (each.streamsMax ?? 0)) return each;
    }
    return undefined;
  }

  /** Counts a stream until `release` is called. */
  reserve(connection: PooledConnection): void {
    connection.requests++;
    connection.streams++;
  }

  release(connection: PooledConnection): void {
    if (--connection.streams === 0 && connection.requests >= REQUESTS_MAX) connection.session.close();
  }
}
