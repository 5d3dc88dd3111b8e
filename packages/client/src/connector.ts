import type { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { createSecureContext, type SecureContextOptions } from 'node:tls';
import { startTimeout, systemClock, type Cancel, type Clock } from '@naru/component';
import { buildConnector, errors } from 'undici';

/** Delay before a slow connection attempt is hedged with a parallel one. */
const ATTEMPT_DELAY_MS = 1000;
const ATTEMPTS_MAX = 5;
/** Total time limit for establishing a connection; equal to upstream's TLS handshake timeout. */
const CONNECT_TIMEOUT_MS = 10_000;
/** Maximum number of concurrent dials. Over HTTP/1.1, each watch needs one. */
const DIALS_MAX = 4;

/** A request for one connection, with its parallel attempts. */
interface Dial {
  readonly target: buildConnector.Options;
  readonly attempts: Socket[];
  readonly settle: buildConnector.Callback;
  cancelNextAttempt?: Cancel;
}

/**
 * Limits and hedges connection attempts to an address that may front several servers. If one server hangs, its kernel still
 * accepts connections, so a second attempt may reach a healthy one. If one server stops, all its watches reconnect to the others,
 * and extra attempts would delay Lease renewals and heartbeats. Completion order distinguishes the cases: a slow server completes
 * dials in order, while a dial to a hung server is overtaken by later ones.
 */
export class Dialer {
  readonly #connect: buildConnector.connector;
  readonly #clock: Clock;
  readonly #waiting = new Set<Dial>();
  /** Dials in progress that no later attempt has overtaken, oldest first. */
  readonly #active = new Set<Dial>();

  constructor(connect: buildConnector.connector, clock: Clock = systemClock) {
    this.#connect = connect;
    this.#clock = clock;
  }

  /** @returns a placeholder stream, which undici destroys to cancel the dial when no request needs the connection */
  dial(target: buildConnector.Options, callback: buildConnector.Callback): PassThrough {
    let settled = false;
    const settle: buildConnector.Callback = (...result) => {
      if (settled) return;
      settled = true;
      cancelDeadline();
      dial.cancelNextAttempt?.();
      for (const socket of dial.attempts) if (socket !== result[1]) socket.destroy();
      this.#waiting.delete(dial);
      this.#active.delete(dial);
      callback(...result);
      this.#beginNext();
    };
    const dial: Dial = { target, attempts: [], settle };
    const late = `failed to connect to ${target.hostname}:${target.port} within ${CONNECT_TIMEOUT_MS} ms`;
    const cancelDeadline = startTimeout(
      CONNECT_TIMEOUT_MS,
      () => settle(new errors.ConnectTimeoutError(late), null),
      this.#clock,
    );
    this.#waiting.add(dial);
    this.#beginNext();
    return new PassThrough().once('close', () => settle(new errors.RequestAbortedError(), null));
  }

  #beginNext(): void {
    for (const dial of this.#waiting) {
      if (this.#active.size >= DIALS_MAX) return;
      this.#waiting.delete(dial);
      this.#active.add(dial);
      this.#scheduleAttempt(dial);
      this.#attempt(dial);
    }
  }

  #scheduleAttempt(dial: Dial): void {
    dial.cancelNextAttempt = this.#clock.after(ATTEMPT_DELAY_MS, () => {
      this.#scheduleAttempt(dial);
      this.#attemptAgain(dial);
    });
  }

  /** Starts another attempt. Among the dials that were not overtaken, only the oldest with attempts left may do so. */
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
      // undici's connector returns the socket, although its types do not declare that.
      dial.attempts.push(socket as unknown as Socket);
    } catch (error) {
      queueMicrotask(() => dial.settle(error as Error, null));
    }
  }
}

/** undici connectors that limit concurrent dials and hedge slow ones. */
export interface Connectors {
  readonly http1: Dialer['dial'];
  /** Offers both HTTP/2 and HTTP/1.1 by ALPN. */
  readonly negotiating: Dialer['dial'];
}

export function newConnectors(options: buildConnector.BuildOptions & SecureContextOptions): Connectors {
  // Create the TLS context once, so that certificates and keys are not parsed for each connection.
  const common = { ...options, secureContext: createSecureContext(options), timeout: 0 };
  const http1 = new Dialer(buildConnector({ ...common, allowH2: false }));
  const negotiating = new Dialer(buildConnector({ ...common, allowH2: true, preferH2: true }));
  return { http1: http1.dial.bind(http1), negotiating: negotiating.dial.bind(negotiating) };
}
