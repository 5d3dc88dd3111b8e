import type { Socket } from 'node:net';
import type { BacklogLimit } from '../http/backlog-limit.ts';
import { trimSpace } from '../http/fields.ts';
import type { Cancel, Clock } from '../time/clock.ts';
import { Http2Error } from './frames.ts';
import { Http2Connection, type Http2Limits } from './http2-connection.ts';
import { Http2Request } from './http2-request.ts';
import { Http2Response, type ResponseConnection } from './http2-response.ts';
import type { Http2Stream } from './http2-stream.ts';
import { parseRequestHead, refusalOf } from './request-head.ts';

/**
 * A token bucket for streams that end before their response does. A client that empties it gets GOAWAY, because each such stream
 * starts a handler without counting toward the stream limit (CVE-2023-44487). A busy kubelet cancels hundreds per second.
 */
const RESETS_BURST = 5000;
const RESETS_PER_SECOND = 500;
/** How long a draining connection accepts the streams that were on their way, if the client does not answer a ping. */
const DRAIN_NOTICE_MS = 1000;
/** How long a client may take to close its side after the server's last frame. */
const LINGER_MS = 5000;

export interface Http2ServerOptions extends Http2Limits {
  readonly prefaceTimeoutMs: number;
  /** How long a connection without streams is kept. Other frames, such as PING, do not extend it. */
  readonly idleTimeoutMs: number;
  /** A connection is dropped if a ping is still unanswered when the next one is due. Default: no pings. */
  readonly pingIntervalMs?: number;
  /** Strips the spaces at either end of a value, as an HTTP/1.1 parser does. Default: they reach the handler, as in Go. */
  readonly trimsValues?: boolean;
  /** Bounds the sum of the responses that wait for flow control. */
  readonly backlogLimit?: BacklogLimit;
  readonly clock: Clock;
  /** Must not throw. It answers `Expect: 100-continue` itself. */
  readonly handle: (request: Http2Request, response: Http2Response) => void;
}

/** Serves the connections that have negotiated HTTP/2. The HTTP/1.1 server keeps the listeners and the TLS configuration. */
export class Http2Server {
  readonly #options: Http2ServerOptions;
  readonly #connections = new Map<Socket, ServerConnection>();
  #isClosed = false;

  constructor(options: Http2ServerOptions) {
    this.#options = options;
  }

  accept(socket: Socket): void {
    const connection = new ServerConnection(socket, this.#options);
    this.#connections.set(socket, connection);
    socket.once('close', () => this.#connections.delete(socket));
    if (this.#isClosed) connection.drain();
  }

  /** Sends GOAWAY on the open connections. Each closes once its open streams have ended. */
  drain(): void {
    for (const connection of this.#connections.values()) connection.drain();
  }

  /** Like `drain`, also for later connections. */
  close(): void {
    this.#isClosed = true;
    this.drain();
  }

  closeAllConnections(): void {
    for (const socket of this.#connections.keys()) socket.destroy();
  }
}

/** Turns a connection's streams into requests, and enforces its timeouts. */
class ServerConnection implements ResponseConnection {
  isDraining = false;
  readonly #socket: Socket;
  readonly #options: Http2ServerOptions;
  readonly #connection: Http2Connection;
  readonly #timers = new Map<'preface' | 'idle' | 'ping' | 'notice' | 'linger', Cancel>();
  #openStreams = 0;
  #streamsWhileDraining = 0;
  #idleSinceMs: number;
  #awaitsPing = false;
  /** When the bucket of resets is full again. */
  #resetsPaidAtMs = -Infinity;

  constructor(socket: Socket, options: Http2ServerOptions) {
    const { clock, prefaceTimeoutMs, pingIntervalMs } = options;
    this.#socket = socket;
    this.#options = options;
    this.#idleSinceMs = clock.monotonic();
    this.#connection = new Http2Connection(socket, {
      ...options,
      onStream: (stream) => this.#serve(stream),
      onClosed: () => this.#linger(),
    });
    const checkPreface = (): void => {
      if (!this.#connection.hasPreface) socket.destroy();
    };
    this.#timers.set('preface', clock.after(prefaceTimeoutMs, checkPreface));
    this.#checkIdle();
    if (pingIntervalMs !== undefined) this.#schedulePing(pingIntervalMs);
    socket.once('finish', () => this.#linger());
    socket.once('close', () => {
      for (const cancel of this.#timers.values()) cancel();
    });
  }

  get date(): string {
    return new Date(this.#options.clock.now()).toUTCString();
  }

  /** The client's answer to the ping follows every request that it sent before it saw the GOAWAY, so none of them is refused. */
  drain(): void {
    if (this.isDraining || this.#socket.destroyed) return;
    this.isDraining = true;
    const close = (): void => this.#connection.close();
    this.#connection.announceClose();
    this.#connection.ping(close);
    this.#timers.set('notice', this.#options.clock.after(DRAIN_NOTICE_MS, close));
  }

  onBlocked(response: Http2Response): void {
    const { stream } = response;
    const untrack = this.#options.backlogLimit?.track({
      heldBytes: () => stream.queuedBytes,
      position: () => stream.sentBytes,
      drop: () => response.destroy(),
    });
    if (untrack !== undefined) response.once('close', untrack);
  }

  #serve(stream: Http2Stream): void {
    const fields =
      this.#options.trimsValues === true
        ? stream.fields.map(([name, value]) => [name, name.startsWith(':') ? value : trimSpace(value)] as const)
        : stream.fields;
    const head = parseRequestHead(fields, stream.hasBody);
    if (head === undefined) return stream.reset('PROTOCOL_ERROR');
    const request = new Http2Request(this.#socket, stream, head);
    const response = new Http2Response(request, stream, this);
    this.#openStreams++;
    stream.listener = {
      data: (chunk) => request.onData(chunk),
      ended: () => request.onEnded(),
      sent: () => response.onSent(),
      closed: () => {
        response.onClosed();
        request.onClosed();
        this.#onStreamClosed(stream);
      },
    };
    if (this.isDraining && ++this.#streamsWhileDraining >= this.#options.streamsMax) this.#connection.close();
    const refusal = refusalOf(head);
    if (refusal === undefined) this.#options.handle(request, response);
    else response.writeHead(refusal[0], { 'content-type': 'text/plain; charset=utf-8' }).end(`${refusal[1]}\n`);
  }

  #onStreamClosed({ localEnded }: Http2Stream): void {
    const nowMs = this.#options.clock.monotonic();
    if (--this.#openStreams === 0) this.#idleSinceMs = nowMs;
    if (localEnded) return;
    const costMs = 1000 / RESETS_PER_SECOND;
    this.#resetsPaidAtMs = Math.max(this.#resetsPaidAtMs, nowMs) + costMs;
    if (this.#resetsPaidAtMs - nowMs > RESETS_BURST * costMs)
      this.#connection.fail(new Http2Error('ENHANCE_YOUR_CALM', 'too many streams were reset'));
  }

  #checkIdle(): void {
    const { clock, idleTimeoutMs } = this.#options;
    const idleMs = this.#openStreams > 0 ? 0 : clock.monotonic() - this.#idleSinceMs;
    if (idleMs < idleTimeoutMs) {
      this.#timers.set(
        'idle',
        clock.after(idleTimeoutMs - idleMs, () => this.#checkIdle()),
      );
      return;
    }
    this.#connection.close();
    // A client that has stopped reading never gets the GOAWAY.
    this.#linger();
  }

  #linger(): void {
    if (this.#socket.destroyed || this.#timers.has('linger')) return;
    this.#timers.set(
      'linger',
      this.#options.clock.after(LINGER_MS, () => this.#socket.destroy()),
    );
  }

  #schedulePing(intervalMs: number): void {
    const cancel = this.#options.clock.after(intervalMs, () => {
      if (this.#awaitsPing) {
        this.#socket.destroy();
        return;
      }
      this.#awaitsPing = true;
      this.#connection.ping(() => (this.#awaitsPing = false));
      this.#schedulePing(intervalMs);
    });
    this.#timers.set('ping', cancel);
  }
}
