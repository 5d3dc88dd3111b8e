import type { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { createSecureContext, type SecureContextOptions } from 'node:tls';
import { buildConnector, errors } from 'undici';

/** How long an attempt may take until another is made beside it. */
const ATTEMPT_DELAY_MS = 1000;
const ATTEMPTS_MAX = 5;
/** How long a connection may take altogether: upstream's limit for a TLS handshake. */
const CONNECT_TIMEOUT_MS = 10_000;
/** Connections that are being made at once. Upstream needs no such limit: all of a client's requests share one of HTTP/2. */
const DIALS_MAX = 4;

/** One connection that is asked for. */
interface Dial {
  readonly target: buildConnector.Options;
  readonly attempts: Socket[];
  readonly settle: buildConnector.Callback;
  timer?: NodeJS.Timeout;
}

/**
 * Behind an address there may be several servers. If one hangs, the system still takes connections for it, and another attempt may lead
 * to another server. If one has stopped, all its watches come to the rest at once, and more attempts would keep Leases and heartbeats
 * waiting behind them. The order tells the two apart: a slow server answers in turn, a hung one is overtaken.
 */
class Dialer {
  readonly #connect: buildConnector.connector;
  readonly #waiting = new Set<Dial>();
  /** Begun and not overtaken, the oldest first. */
  readonly #active = new Set<Dial>();

  constructor(connect: buildConnector.connector) {
    this.#connect = connect;
  }

  /** @returns a stream that undici destroys when no request waits for the connection any more */
  dial(target: buildConnector.Options, callback: buildConnector.Callback): PassThrough {
    let settled = false;
    const settle: buildConnector.Callback = (...result) => {
      if (settled) return;
      settled = true;
      clearTimeout(deadline);
      clearInterval(dial.timer);
      for (const socket of dial.attempts) if (socket !== result[1]) socket.destroy();
      this.#waiting.delete(dial);
      this.#active.delete(dial);
      callback(...result);
      this.#beginNext();
    };
    const dial: Dial = { target, attempts: [], settle };
    const late = `failed to connect to ${target.hostname}:${target.port} within ${CONNECT_TIMEOUT_MS} ms`;
    const deadline = setTimeout(() => settle(new errors.ConnectTimeoutError(late), null), CONNECT_TIMEOUT_MS).unref();
    this.#waiting.add(dial);
    this.#beginNext();
    return new PassThrough().once('close', () => settle(new errors.RequestAbortedError(), null));
  }

  #beginNext(): void {
    for (const dial of this.#waiting) {
      if (this.#active.size >= DIALS_MAX) return;
      this.#waiting.delete(dial);
      this.#active.add(dial);
      dial.timer = setInterval(() => this.#attemptAgain(dial), ATTEMPT_DELAY_MS).unref();
      this.#attempt(dial);
    }
  }

  /** While nothing is answered, one dial tries for all. */
  #attemptAgain(dial: Dial): void {
    const mayTry = ({ attempts }: Dial): boolean => attempts.length < ATTEMPTS_MAX;
    if (this.#active.has(dial) ? this.#active.values().find(mayTry) === dial : mayTry(dial)) this.#attempt(dial);
  }

  #attempt(dial: Dial): void {
    const earlier = [...this.#active];
    try {
      const socket = this.#connect(dial.target, (...result) => {
        if (result[0] === null) for (const overtaken of earlier) this.#active.delete(overtaken);
        dial.settle(...result);
      });
      // undici gives the socket back; its types do not tell.
      dial.attempts.push(socket as unknown as Socket);
    } catch (error) {
      queueMicrotask(() => dial.settle(error as Error, null));
    }
  }
}

/** Connects as undici does, but a few connections at a time, and without relying on one attempt. */
export function newConnector(options: buildConnector.BuildOptions & SecureContextOptions): buildConnector.connector {
  // Made once: certificates and keys are not parsed again for each connection.
  const secureContext = createSecureContext(options);
  const dialer = new Dialer(buildConnector({ ...options, secureContext, timeout: 0, allowH2: false }));
  return (target, callback) => dialer.dial(target, callback);
}
