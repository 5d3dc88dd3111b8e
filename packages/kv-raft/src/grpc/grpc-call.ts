import type { Cancel, Clock, Logger, Transfer } from '@naru/component';
import { encodeHeaders, type Http2Stream, type StreamListener } from '@naru/component/http2';
import { EtcdError, grpcCodes, isEtcdError, type GrpcCodeName } from '@naru/etcd';
import type { Credentials } from '../server/auth-guard.ts';
import type { EndRpc, RpcMetrics } from '../server/rpc-metrics.ts';
import { FrameReader, messageHead } from './frame-reader.ts';

const unitMs: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 };

const responseHeaders = [
  [':status', '200'],
  ['content-type', 'application/grpc'],
] as const;
const responseBlock = encodeHeaders(responseHeaders);
const okBlock = encodeHeaders(trailers('0', ''));

function trailers(status: string, message: string): readonly (readonly [name: string, value: string])[] {
  return [
    ['grpc-status', status],
    ['grpc-message', percentEncode(message)],
  ];
}

const ignore = (): void => undefined;
const noListener: StreamListener = { data: ignore, ended: ignore, sent: ignore, closed: ignore };

interface GrpcCallOptions {
  readonly bytesMax: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly path: string;
  readonly credentials: Credentials;
  readonly rpcs: RpcMetrics;
  /** The server's open long-lived calls. */
  readonly streamingCalls: Set<GrpcCall>;
}

/**
 * One server-side gRPC call: reads request messages, and writes responses and the final status. Malformed client input fails only
 * this call.
 */
export class GrpcCall implements StreamListener {
  readonly #stream: Http2Stream;
  readonly #options: GrpcCallOptions;
  readonly #reader: FrameReader;
  /** Received messages that the handler has not read yet. */
  readonly #messages: Buffer[] = [];
  /** Received bytes whose flow-control credit is withheld until the handler has read the queued messages. */
  #untakenBytes = 0;
  #inputEnded = false;
  #inputError: unknown;
  /** Wakes the reader that is waiting for input. */
  #moreInput: (() => void) | undefined;
  #headersSent = false;
  #status: GrpcCodeName | undefined;
  #endRpc: EndRpc | undefined;
  #cancelDeadline: Cancel | undefined;
  #onDrained: (() => void) | undefined;
  #resolveDrained: (() => void) | undefined;
  readonly #onClosed: (() => void)[] = [];

  constructor(stream: Http2Stream, options: GrpcCallOptions) {
    this.#stream = stream;
    this.#options = options;
    this.#reader = new FrameReader(options.bytesMax);
    stream.listener = this;
  }

  get credentials(): Credentials {
    return this.#options.credentials;
  }

  /** True for open long-lived streams, which the server cancels on shutdown. */
  get streaming(): boolean {
    return this.#options.streamingCalls.has(this);
  }

  set streaming(isStreaming: boolean) {
    if (isStreaming && this.open) this.#options.streamingCalls.add(this);
    else this.#options.streamingCalls.delete(this);
  }

  /** False once either side has ended the call. Writes are then discarded. */
  get open(): boolean {
    return this.#status === undefined && !this.#stream.isClosed;
  }

  /** Response bytes that are queued for the client. */
  get writableLength(): number {
    return this.#stream.queuedBytes;
  }

  /** The send queue, for the limit on slow clients. */
  get transfer(): Transfer {
    const stream = this.#stream;
    return {
      heldBytes: () => stream.queuedBytes,
      position: () => stream.sentBytes,
      // A status would wait behind the queue. etcd's client resumes a watch after this error.
      drop: () => stream.reset('INTERNAL_ERROR'),
    };
  }

  onDrained(fn: () => void): void {
    this.#onDrained = fn;
  }

  /** Resolves when the send queue is empty or the call is closed. */
  async drained(): Promise<void> {
    if (!this.open || this.#stream.queuedBytes === 0) return;
    await new Promise<void>((resolve) => (this.#resolveDrained = resolve));
  }

  /** Registers a callback that runs once when the call closes, for any reason. */
  onClosed(fn: () => void): void {
    if (this.#stream.isClosed) fn();
    else this.#onClosed.push(fn);
  }

  /** Resolves when the call closes. A client's half-close does not close it. */
  async untilClosed(): Promise<void> {
    if (this.open) await new Promise<void>((resolve) => this.onClosed(resolve));
  }

  /** Counts the call in the metrics, once its method is known to exist. */
  measure(): void {
    this.#endRpc = this.#options.rpcs.start(this.#options.path);
    if (!this.open) this.#endRpc(this.#status ?? 'Canceled');
  }

  /** Enforces the client's `grpc-timeout` header. @throws EtcdError if the header is malformed */
  startDeadline(timeout: string | undefined): void {
    if (timeout === undefined) return;
    const [, digits, unit] = /^(\d{1,8})([HMSmun])$/u.exec(timeout) ?? [];
    if (digits === undefined || unit === undefined)
      throw new EtcdError('invalidRequest', { message: 'malformed grpc-timeout', grpcCode: 'Internal' });
    this.#cancelDeadline = this.#options.clock.after(Math.ceil(Number(digits) * (unitMs[unit] ?? 1)), () =>
      this.fail(new EtcdError('timeout', { message: 'context deadline exceeded', grpcCode: 'DeadlineExceeded' })),
    );
  }

  data(chunk: Buffer): void {
    this.#untakenBytes += chunk.length;
    this.#options.rpcs.bytes.received += chunk.length;
    try {
      if (this.#inputError === undefined) for (const message of this.#reader.push(chunk)) this.#messages.push(message);
    } catch (error) {
      this.#inputError = error;
    }
    this.#wakeReader();
    if (this.#messages.length === 0) this.#taken();
  }

  ended(): void {
    this.#inputEnded = true;
    this.#wakeReader();
  }

  sent(): void {
    this.#onDrained?.();
    this.#resolveDrained?.();
  }

  closed(): void {
    // The discarded tables of the connection's Map keep a closed stream alive until a major GC. The call need not stay with it.
    this.#stream.listener = noListener;
    this.streaming = false;
    this.#endRpc?.('Canceled');
    this.#cancelDeadline?.();
    this.#wakeReader();
    this.#resolveDrained?.();
    for (const fn of this.#onClosed) fn();
  }

  #wakeReader(): void {
    const wake = this.#moreInput;
    this.#moreInput = undefined;
    wake?.();
  }

  /** Returns flow-control credit for all received bytes, so that the client can send more. */
  #taken(): void {
    if (this.#untakenBytes === 0) return;
    this.#stream.consumed(this.#untakenBytes);
    this.#untakenBytes = 0;
  }

  /** Reads the next message; undefined after the client's half-close or when the call is closed. @throws EtcdError */
  async #next(): Promise<Buffer | undefined> {
    for (;;) {
      const message = this.#messages.shift();
      if (message !== undefined) return message;
      if (this.#inputError !== undefined) throw this.#inputError;
      if (!this.open) return undefined;
      if (this.#inputEnded) {
        if (this.#reader.idle) return undefined;
        throw new EtcdError('invalidRequest', { message: 'unexpected EOF', grpcCode: 'Internal' });
      }
      this.#taken();
      await new Promise<void>((resolve) => (this.#moreInput = resolve));
    }
  }

  /** Yields request messages until the client half-closes. A slow consumer applies backpressure. @throws EtcdError */
  async *messages(): AsyncGenerator<Buffer, void, undefined> {
    for (let message = await this.#next(); message !== undefined; message = await this.#next()) yield message;
  }

  /** Reads the single request message of a unary or server-streaming call. @throws EtcdError */
  async onlyMessage(): Promise<Buffer> {
    const only = await this.#next();
    if (only === undefined)
      throw new EtcdError('invalidRequest', { message: 'no request message', grpcCode: 'Internal' });
    if (!(this.#inputEnded && this.#messages.length === 0 && this.#reader.idle) && (await this.#next()) !== undefined)
      throw new EtcdError('invalidRequest', { message: 'more than one request message', grpcCode: 'Internal' });
    return only;
  }

  /** Sends the response headers, so that the client sees the call accepted before the first message. */
  begin(): void {
    if (!this.open || this.#headersSent) return;
    this.#headersSent = true;
    this.#stream.sendHeaders(responseBlock, { endStream: false });
  }

  /** Sends one message, which is the concatenation of `parts`. */
  write(...parts: readonly Uint8Array[]): void {
    this.#send([messageHead(parts), ...parts]);
  }

  /** Sends a part of a message that the caller has framed. */
  writePart(part: Uint8Array): void {
    this.#send([part]);
  }

  #send(parts: Uint8Array[]): void {
    if (!this.open) return;
    this.begin();
    for (const { length } of parts) this.#options.rpcs.bytes.sent += length;
    this.#stream.write(parts);
  }

  /** Ends the call with status OK. */
  finish(): void {
    this.#finish('OK', '');
  }

  /** Ends the call with an error status. An error other than EtcdError is logged, and the client sees only "internal error". */
  fail(error: unknown): void {
    if (!this.open) return;
    let known = isEtcdError(error) ? error : undefined;
    if (known === undefined) {
      this.#options.logger.error({ err: error, path: this.#options.path }, 'request failed');
      known = new EtcdError('unknown', { message: 'etcdserver: internal error' });
    }
    this.#finish(known.grpcCode, known.message);
  }

  #finish(code: GrpcCodeName, message: string): void {
    if (!this.open) return;
    this.#status = code;
    this.#endRpc?.(code);
    const status = String(grpcCodes[code]);
    this.#cancelDeadline?.();
    this.#wakeReader();
    if (this.#headersSent) this.#stream.end(status === '0' ? okBlock : encodeHeaders(trailers(status, message)));
    else
      this.#stream.sendHeaders(encodeHeaders([...responseHeaders, ...trailers(status, message)]), { endStream: true });
  }
}

/** Encodes `grpc-message` as the gRPC protocol requires: UTF-8 bytes outside printable ASCII, and `%`, are percent-encoded. */
function percentEncode(text: string): string {
  let encoded = '';
  for (const byte of Buffer.from(text))
    encoded +=
      byte >= 0x20 && byte <= 0x7e && byte !== 0x25
        ? String.fromCharCode(byte)
        : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`;
  return encoded;
}
