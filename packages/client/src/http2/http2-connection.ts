import { connect, type ClientHttp2Session } from 'node:http2';
import type { Socket } from 'node:net';
import { errors } from 'undici';
import type { Http2Exchange } from './http2-exchange.ts';

/** How much of a response is buffered while its consumer does not read. Both windows are those of Go's client. */
const STREAM_WINDOW_BYTES = 4 * 1024 * 1024;
const CONNECTION_WINDOW_BYTES = 1024 * 1024 * 1024;
/** Node's default of 128 is too low for a response with many warnings. */
const HEADER_FIELDS_MAX = 2048;
/** Stream IDs have 31 bits, so a connection is replaced before they run out. */
const STREAM_ID_MAX = 2 ** 30;
/**
 * Silence is counted in checks, so that a pause of this process is not held against the server. A silent server is pinged after
 * half of them.
 */
const SILENT_CHECKS_MAX = 6;

interface Http2ConnectionOptions {
  /** The connection is dropped after it has been silent for this long, despite a ping. */
  readonly silenceTimeoutMs: number;
  /** Called when the server's settings have arrived, and when a stream has closed. */
  readonly onCapacity: () => void;
  readonly onClose: (reason: Error) => void;
}

/** An HTTP/2 session with a health check. It keeps the process alive only while it is in use. */
export class Http2Connection {
  readonly #socket: Socket;
  readonly #session: ClientHttp2Session;
  readonly #options: Http2ConnectionOptions;
  #streamsMax: number | undefined;
  #openStreams = 0;
  #bytesRead = 0;
  #silentChecks = 0;
  #isRetired = false;
  #failure: Error | undefined;

  constructor(origin: string, socket: Socket, options: Http2ConnectionOptions) {
    this.#socket = socket;
    this.#options = options;
    const session = connect(origin, {
      createConnection: () => socket,
      settings: { enablePush: false, initialWindowSize: STREAM_WINDOW_BYTES },
      maxHeaderListPairs: HEADER_FIELDS_MAX,
      maxSessionMemory: CONNECTION_WINDOW_BYTES / 2 ** 20,
    });
    this.#session = session;
    session.once('connect', () => {
      if (!session.destroyed) session.setLocalWindowSize(CONNECTION_WINDOW_BYTES);
    });
    session.on('error', () => {});
    session.on('remoteSettings', ({ maxConcurrentStreams = Infinity }) => {
      // With a limit of 0, a request waits in the session until its timeout. Otherwise it would open connections without end.
      this.#streamsMax = Math.max(maxConcurrentStreams, 1);
      this.#offerCapacity();
    });
    const timer = setInterval(() => this.#check(), options.silenceTimeoutMs / SILENT_CHECKS_MAX).unref();
    socket.on('error', (error) => (this.#failure ??= error));
    socket.once('close', () => {
      clearInterval(timer);
      options.onClose(this.#failure ?? new errors.SocketError('other side closed'));
    });
  }

  /** Whether the server's stream limit is still unknown. */
  get isStarting(): boolean {
    return this.#streamsMax === undefined;
  }

  get hasCapacity(): boolean {
    const { closed, destroyed } = this.#session;
    return !closed && !destroyed && !this.#isRetired && this.#openStreams < (this.#streamsMax ?? 0);
  }

  send(exchange: Http2Exchange, onRefused: () => void): void {
    const stream = exchange.send(this.#session, onRefused);
    if ((stream.id ?? 0) > STREAM_ID_MAX) this.#isRetired = true;
    if (this.#openStreams++ === 0) this.#socket.ref();
    stream.on('close', () => {
      this.#openStreams--;
      this.#offerCapacity();
    });
  }

  /** Fails the open streams with `reason`. */
  destroy(reason?: Error): void {
    this.#failure ??= reason;
    this.#session.destroy(reason);
    this.#socket.destroy();
  }

  #offerCapacity(): void {
    this.#options.onCapacity();
    if (this.#openStreams > 0) return;
    if (this.#isRetired) this.#session.close();
    this.#socket.unref();
  }

  #check(): void {
    const { bytesRead } = this.#socket;
    const { closed, destroyed } = this.#session;
    // Node cannot ping after GOAWAY. The remaining streams have their own timeouts.
    const isDraining = closed && this.#openStreams > 0;
    this.#silentChecks = bytesRead === this.#bytesRead && !isDraining ? this.#silentChecks + 1 : 1;
    this.#bytesRead = bytesRead;
    if (this.#silentChecks >= SILENT_CHECKS_MAX) this.destroy(new errors.SocketError('http2: client connection lost'));
    else if (this.#silentChecks === SILENT_CHECKS_MAX / 2 + 1 && !destroyed) this.#session.ping(() => {});
  }
}
