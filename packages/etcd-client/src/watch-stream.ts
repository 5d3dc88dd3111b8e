import { PassThrough } from 'node:stream';
import { messageOf, splitLines, startTimeout } from '@naru/component';
import type { Dispatcher } from 'undici';
import type { Endpoint, Endpoints } from './endpoints.ts';
import { EtcdError } from '@naru/etcd';
import type { WatchCreateRequest, WatchRequest, WatchResponse } from '@naru/etcd';
import { encodeWatchRequest } from '@naru/etcd';
import { decodeWatchResponse } from '@naru/etcd';
import { errorOf, errorOfText, isNotConnected, refusalOf } from './wire-error.ts';

const KEEP_ALIVE_MS = 10_000;
/** If the members are on several hosts, a stream that has been idle for this long asks its member for a sign of life. */
const PING_AFTER_MS = 500;
/** Maximum size of a response line, which can hold a whole revision's events and previous values in base64. */
const LINE_BYTES_MAX = 256 * 1024 * 1024;

interface WatchStreamOptions {
  readonly signal?: AbortSignal | undefined;
  readonly keepAliveMs?: number | undefined;
  readonly onClosed: (stream: WatchStream) => void;
}

/**
 * A watch stream on a dedicated connection. Requests are JSON messages in a streaming request body, and responses are JSON lines.
 * One stream can carry many watches (`create`). Iterate over it only once; a slow consumer applies backpressure.
 *
 * The response to `requestProgress` has `watchId` -1. kv-raft sends it after all events up to its revision. etcd before 3.4.25
 * responds immediately, even while earlier events are still pending.
 */
export class WatchStream implements AsyncIterable<WatchResponse>, Disposable {
  readonly #endpoints: Endpoints;
  readonly #options: WatchStreamOptions;
  #upload = new PassThrough();
  /** Requests made before the stream opened, which are resent if it fails over to another endpoint. */
  #unsent: string[] | undefined = [];
  readonly #abort = new AbortController();
  readonly #onAbort = (): void => this.close();
  /** Counted in ticks, so that a stall of this process is not taken for silence. */
  #quietTicks = 0;
  /** False while the consumer is processing a response. That time does not count toward the keepalive timeout. */
  #reading = true;
  /** The member of the current connection, or connection attempt. */
  #connection: { readonly endpoint: Endpoint; readonly client: Dispatcher } | undefined;
  readonly #fail = (reason: Error): void => void this.#connection?.client.destroy(reason);
  /** Whether the hang detector is waiting for the member's next message. */
  #isAwaited = false;

  constructor(endpoints: Endpoints, request: WatchCreateRequest, options: WatchStreamOptions) {
    this.#endpoints = endpoints;
    this.#options = options;
    this.create(request);
    if (options.signal?.aborted === true) this.close();
    else options.signal?.addEventListener('abort', this.#onAbort, { once: true });
  }

  /** Adds a watch; its first response has `created` and its `watchId`. */
  create(request: WatchCreateRequest): void {
    this.#send({ createRequest: request });
  }

  /** Cancels one watch. Its last response has `canceled` set. */
  cancel(watchId: number): void {
    this.#send({ cancelRequest: { watchId } });
  }

  /** Requests a progress notification with the revision that all watches on this stream have reached. */
  requestProgress(): void {
    this.#send({ progressRequest: {} });
  }

  /** Ends the stream and the iteration, without an error. */
  close(): void {
    if (this.#abort.signal.aborted) return;
    this.#options.signal?.removeEventListener('abort', this.#onAbort);
    this.#abort.abort();
    this.#upload.destroy();
    this.#options.onClosed(this);
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<WatchResponse, void, undefined> {
    let keepAlive: NodeJS.Timeout | undefined;
    try {
      if (this.#abort.signal.aborted) return;
      const { endpoint, response } = await this.#open();
      keepAlive = this.#startKeepAlive();
      const lines = splitLines(response.body, LINE_BYTES_MAX, {
        onReading: (reading) => this.#onReading(reading),
        tooLong: () => new EtcdError('protocol', { message: 'etcdclient: watch response too large' }),
      });
      for await (const line of lines) {
        const message = JSON.parse(line) as { readonly result?: unknown };
        if (message.result === undefined) throw errorOf(message, response.statusCode);
        const decoded = decodeWatchResponse(message.result);
        const { clusterId } = decoded.header;
        if (!this.#endpoints.isConfirmed(endpoint, clusterId)) await this.#endpoints.confirm(endpoint, clusterId);
        yield decoded;
      }
      if (!this.#abort.signal.aborted) throw new Error('the server closed the stream');
    } catch (error) {
      if (this.#abort.signal.aborted) return;
      // After any stream failure, prefer another member for the next watch.
      if (this.#connection !== undefined) this.#endpoints.markFailed(this.#connection.endpoint);
      if (error instanceof EtcdError && error.code !== 'unknown') throw error;
      const reason = messageOf(error);
      throw new EtcdError('unavailable', { message: `etcdclient: watch stream lost: ${reason}`, cause: error });
    } finally {
      clearInterval(keepAlive);
      this.close();
      await this.#disconnect();
    }
  }

  async #disconnect(): Promise<void> {
    this.#stopAwaiting();
    const connection = this.#connection;
    this.#connection = undefined;
    connection?.endpoint.watches.delete(this.#fail);
    await connection?.client.destroy();
  }

  #awaitMessage(): void {
    this.#isAwaited = true;
    this.#connection?.endpoint.watchHangDetector.begin(this.#fail);
  }

  #stopAwaiting(): void {
    if (this.#isAwaited) this.#connection?.endpoint.watchHangDetector.end(this.#fail);
    this.#isAwaited = false;
  }

  #onReading(reading: boolean): void {
    if (!reading) this.#stopAwaiting();
    this.#reading = reading;
    this.#quietTicks = 0;
  }

  #send(request: WatchRequest): void {
    const line = `${encodeWatchRequest(request)}\n`;
    this.#unsent?.push(line);
    if (this.#upload.writable) this.#upload.write(line);
  }

  async #open(): Promise<{ readonly endpoint: Endpoint; readonly response: Dispatcher.ResponseData }> {
    let last: unknown;
    for (const endpoint of this.#endpoints.order()) {
      const client = this.#endpoints.newClient(endpoint.url);
      this.#connection = { endpoint, client };
      endpoint.watches.add(this.#fail);
      this.#awaitMessage();
      const cancelTimeout = startTimeout(
        2 * this.#keepAliveMs,
        () => void client.destroy(new Error('timed out waiting for the server')),
      );
      try {
        const response = await client.request({
          method: 'POST',
          path: '/v3/watch',
          // Require a leader, so that a partitioned member closes the stream and the caller can fail over.
          headers: { 'content-type': 'application/json', 'grpc-metadata-hasleader': 'true' },
          body: this.#upload,
          // Sends `connection: close`. Without it, a Go server waits for the end of the request body before responding.
          reset: true,
          signal: this.#abort.signal,
        });
        if (response.statusCode !== 200) {
          const text = await response.body.text();
          throw refusalOf(text, response.statusCode) ?? errorOfText(text, response.statusCode);
        }
        this.#unsent = undefined;
        this.#stopAwaiting();
        return { endpoint, response };
      } catch (error) {
        await this.#disconnect();
        if (this.#abort.signal.aborted) throw error;
        this.#endpoints.markFailed(endpoint);
        if (!isNotConnected(error)) throw error;
        last = error;
        this.#upload = new PassThrough();
        for (const line of this.#unsent ?? []) this.#upload.write(line);
      } finally {
        cancelTimeout();
      }
    }
    throw last;
  }

  get #keepAliveMs(): number {
    return this.#options.keepAliveMs ?? KEEP_ALIVE_MS;
  }

  #startKeepAlive(): NodeJS.Timeout {
    this.#quietTicks = 0;
    const pings = this.#endpoints.spansHosts;
    const tickMs = Math.min(this.#keepAliveMs / 2, pings ? PING_AFTER_MS : Infinity);
    const timer = setInterval(() => {
      if (!this.#reading) return;
      const quietMs = this.#quietTicks++ * tickMs;
      if (quietMs >= 2 * this.#keepAliveMs) this.#fail(new Error(`nothing received for ${Math.round(quietMs)} ms`));
      else if (quietMs >= this.#keepAliveMs) this.requestProgress();
      else if (pings && quietMs >= PING_AFTER_MS && !this.#isAwaited) {
        this.#awaitMessage();
        this.requestProgress();
      }
    }, tickMs);
    return timer.unref();
  }
}
