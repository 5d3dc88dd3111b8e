import type { Agent, ClientRequest, IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import { Readable, type Duplex } from 'node:stream';
import { Dispatcher, errors } from 'undici';
import type { Connect } from './connect.ts';
import { http } from './http.ts';

/**
 * An undici dispatcher for plain HTTP over the connections of a `Connect`. It has no timeouts, because a server in the same thread
 * cannot hang without its client.
 *
 * It uses Node's built-in HTTP client. undici's own parser is WebAssembly, whose compilation costs more CPU time and memory than
 * the requests of a starting cluster, unless process-wide V8 flags limit it.
 */
export class StreamDispatcher extends Dispatcher {
  readonly #agent: Agent;
  readonly #exchanges = new Set<Exchange>();
  #isDestroyed = false;
  #onIdle: (() => void) | undefined;

  /** @param connectionsMax further requests wait for a free connection */
  constructor(connect: Connect, connectionsMax = Infinity) {
    super();
    this.#agent = new http.Agent({ keepAlive: true, maxSockets: connectionsMax });
    this.#agent.createConnection = (_options, done): Duplex | undefined => {
      try {
        return connect();
      } catch (error) {
        done?.(error as Error, undefined as never);
        return undefined;
      }
    };
  }

  // An arrow function, because `compose` calls it through a proxy, which has no private fields.
  override readonly dispatch = (options: Dispatcher.DispatchOptions, handler: Dispatcher.DispatchHandler): boolean => {
    const exchange: Exchange = new Exchange(handler, () => {
      this.#exchanges.delete(exchange);
      if (this.#exchanges.size === 0) this.#onIdle?.();
    });
    this.#exchanges.add(exchange);
    if (this.#isDestroyed) exchange.abort(new errors.ClientDestroyedError());
    else exchange.send(this.#agent, options);
    return true;
  };

  /** Waits for the requests in flight, and closes the connections. */
  override async close(): Promise<void> {
    if (this.#exchanges.size > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    await this.destroy();
  }

  /** Fails the requests in flight with `reason`, and closes the connections. */
  override async destroy(reason?: unknown): Promise<void> {
    this.#isDestroyed = true;
    for (const each of this.#exchanges)
      each.abort(reason instanceof Error ? reason : new errors.ClientDestroyedError());
    this.#agent.destroy();
    await Promise.resolve();
  }
}

/** One request and its response. The handler gets exactly one of `onResponseEnd` and `onResponseError`. */
class Exchange implements Dispatcher.DispatchController {
  aborted = false;
  paused = false;
  reason: Error | null = null;
  readonly #handler: Dispatcher.DispatchHandler;
  readonly #onSettled: () => void;
  #request: ClientRequest | undefined;
  #response: IncomingMessage | undefined;
  #isSettled = false;

  constructor(handler: Dispatcher.DispatchHandler, onSettled: () => void) {
    this.#handler = handler;
    this.#onSettled = onSettled;
  }

  send(agent: Agent, { method, path, headers, body, reset }: Dispatcher.DispatchOptions): void {
    this.#handler.onRequestStart?.(this, undefined);
    if (this.aborted) return;
    try {
      const request = http.request({ agent, method, path, headers: headersOf(headers) });
      this.#request = request;
      request.on('error', (error) => this.abort(error)).on('response', (response) => this.#receive(response));
      if (reset === true) request.setHeader('connection', 'close');
      if (body instanceof Readable) body.pipe(request);
      else {
        // Node sets the length itself only for methods that usually have a body.
        if (typeof body === 'string' || body instanceof Uint8Array)
          request.setHeader('content-length', Buffer.byteLength(body));
        request.end(body);
      }
    } catch (error) {
      this.abort(error as Error);
    }
  }

  abort(reason: Error): void {
    if (!this.#settle()) return;
    this.aborted = true;
    this.reason = reason;
    this.#request?.destroy();
    this.#handler.onResponseError?.(this, reason);
  }

  pause(): void {
    this.paused = true;
    this.#response?.pause();
  }

  resume(): void {
    this.paused = false;
    this.#response?.resume();
  }

  #receive(response: IncomingMessage): void {
    const handler = this.#handler;
    this.#response = response;
    response.on('error', (error) => this.abort(error));
    response.on('data', (chunk: Buffer) => {
      if (!this.#isSettled) handler.onResponseData?.(this, chunk);
    });
    response.on('end', () => {
      if (this.#settle()) handler.onResponseEnd?.(this, {});
    });
    handler.onResponseStart?.(this, response.statusCode ?? 0, response.headers, response.statusMessage);
  }

  /** @returns false if the exchange had ended before */
  #settle(): boolean {
    if (this.#isSettled) return false;
    this.#isSettled = true;
    this.#onSettled();
    return true;
  }
}

/** Converts a flat list of names and values to an object. */
function headersOf(headers: Dispatcher.DispatchOptions['headers']): OutgoingHttpHeaders {
  if (!Array.isArray(headers)) return (headers ?? {}) as OutgoingHttpHeaders;
  const byName: OutgoingHttpHeaders = {};
  for (let i = 0; i < headers.length; i += 2) byName[String(headers[i])] = headers[i + 1] as string;
  return byName;
}
