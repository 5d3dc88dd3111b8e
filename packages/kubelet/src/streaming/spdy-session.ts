import { SpdyHeaders } from './spdy-headers.ts';

const frameTypes = { synStream: 1, synReply: 2, rstStream: 3, ping: 6, goAway: 7 } as const;
const statuses = { protocolError: 1, refusedStream: 3 } as const;
const FLAG_FIN = 1;
const VERSION = 3;
const HEADER_BYTES = 8;
/** A larger frame ends the session. kubectl's frames are at most 32 KiB. */
const FRAME_BYTES_MAX = 1024 * 1024;
/** The limit on a stream's compressed headers. kubectl's are about 100 bytes. */
const HEADERS_BYTES_MAX = 16 * 1024;
/** The maximum number of concurrent streams; more are refused. */
const STREAMS_MAX = 512;

interface SpdySessionOptions {
  /** Sends bytes to the peer. Returns a promise if the caller should wait for the buffer to drain. */
  readonly send: (bytes: Buffer) => Promise<void> | undefined;
  /** Called when the peer opens a stream. */
  readonly onStream: (stream: SpdyStream) => void;
}

/** One bidirectional stream of a SPDY session. */
export class SpdyStream {
  readonly id: number;
  readonly headers: ReadonlyMap<string, string>;
  /** Called for each data frame. A returned promise pauses the whole session until it resolves. */
  onData: (chunk: Buffer) => Promise<void> | undefined = () => undefined;
  /** Called when the peer half-closes the stream. */
  onEnd: () => void = () => undefined;
  /** Called when the peer resets the stream, or the session ends. */
  onReset: () => void = () => undefined;
  readonly #send: SpdySessionOptions['send'];
  readonly #onClosed: () => void;
  #ended = false;
  #remoteClosed = false;

  constructor(
    id: number,
    headers: ReadonlyMap<string, string>,
    session: { readonly send: SpdySessionOptions['send']; readonly onClosed: () => void },
  ) {
    this.id = id;
    this.headers = headers;
    this.#send = session.send;
    this.#onClosed = session.onClosed;
  }

  write(chunk: Buffer): Promise<void> | undefined {
    return this.#ended ? undefined : this.#send(dataFrame(this.id, chunk, 0));
  }

  end(): void {
    if (this.#ended) return;
    this.#ended = true;
    void this.#send(dataFrame(this.id, Buffer.alloc(0), FLAG_FIN));
    if (this.#remoteClosed) this.#onClosed();
  }

  /** Called by the session for each incoming data frame. */
  async receive(chunk: Buffer, isLast: boolean): Promise<void> {
    if (this.#remoteClosed) return;
    if (chunk.length > 0) await this.onData(chunk);
    if (!isLast) return;
    this.#remoteClosed = true;
    this.onEnd();
    if (this.#ended) this.#onClosed();
  }

  /** Called by the session on RST_STREAM and at disposal. */
  reset(): void {
    this.#ended = true;
    this.#remoteClosed = true;
    this.onReset();
    this.#onClosed();
  }
}

/**
 * The subset of SPDY/3.1 that client-go and container runtimes use: no flow control and no priorities. Frames are processed in
 * order, so a slow reader of one stream blocks the session.
 */
export class SpdySession implements Disposable {
  readonly #options: SpdySessionOptions;
  readonly #headers = new SpdyHeaders();
  readonly #streams = new Map<number, SpdyStream>();
  #rest: Buffer = Buffer.alloc(0);
  /** The id of the next stream that this side opens. Client-initiated streams have odd ids. */
  #nextId = 1;

  constructor(options: SpdySessionOptions) {
    this.#options = options;
  }

  /** Opens a stream as a client. Header names must be lowercase. Calls must not overlap. */
  async open(headers: ReadonlyMap<string, string>): Promise<SpdyStream> {
    const id = this.#nextId;
    this.#nextId += 2;
    const { send } = this.#options;
    const stream = new SpdyStream(id, headers, { send, onClosed: () => this.#streams.delete(id) });
    this.#streams.set(id, stream);
    const block = await this.#headers.encode(headers);
    // SYN_STREAM: stream id, associated stream id (none), priority and slot, headers.
    void send(controlFrame(frameTypes.synStream, Buffer.concat([integers(id, 0), Buffer.alloc(2), block])));
    return stream;
  }

  /** Processes bytes from the peer. Calls must be in order and must not overlap. Rejects on a protocol error. */
  async receive(bytes: Buffer): Promise<void> {
    let rest = this.#rest.length === 0 ? bytes : Buffer.concat([this.#rest, bytes]);
    while (rest.length >= HEADER_BYTES) {
      const length = rest.readUIntBE(5, 3);
      if (length > FRAME_BYTES_MAX) throw new Error(`SPDY: frame too large (${length} bytes)`);
      if (rest.length < HEADER_BYTES + length) break;
      const frame = rest.subarray(0, HEADER_BYTES + length);
      rest = rest.subarray(HEADER_BYTES + length);
      await this.#onFrame(frame, frame.subarray(HEADER_BYTES), ((frame[4] ?? 0) & FLAG_FIN) !== 0);
    }
    this.#rest = rest;
  }

  [Symbol.dispose](): void {
    for (const stream of this.#streams.values()) stream.reset();
    this.#headers[Symbol.dispose]();
  }

  async #onFrame(frame: Buffer, payload: Buffer, isLast: boolean): Promise<void> {
    if (((frame[0] ?? 0) & 0x80) === 0) {
      await this.#streams.get(frame.readUInt32BE(0))?.receive(payload, isLast);
      return;
    }
    if ((frame.readUInt16BE(0) & 0x7fff) !== VERSION) throw new Error('SPDY: unsupported version, must be 3');
    switch (frame.readUInt16BE(2)) {
      case frameTypes.synStream:
        await this.#onSynStream(payload, isLast);
        return;
      case frameTypes.rstStream:
        this.#streams.get(payload.readUInt32BE(0))?.reset();
        return;
      case frameTypes.ping:
        void this.#options.send(controlFrame(frameTypes.ping, payload));
        return;
      default:
      // SETTINGS, WINDOW_UPDATE, GOAWAY and SYN_REPLY frames are ignored.
    }
  }

  async #onSynStream(payload: Buffer, isLast: boolean): Promise<void> {
    const id = payload.readUInt32BE(0);
    const block = payload.subarray(10);
    if (block.length > HEADERS_BYTES_MAX) throw new Error(`SPDY: header block too large (${block.length} bytes)`);
    // Decode even if the stream is refused, since header blocks share one zlib stream.
    const headers = await this.#headers.decode(block);
    const { send, onStream } = this.#options;
    if (this.#streams.has(id) || this.#streams.size >= STREAMS_MAX) {
      const status = this.#streams.has(id) ? statuses.protocolError : statuses.refusedStream;
      void send(controlFrame(frameTypes.rstStream, integers(id, status)));
      return;
    }
    const stream = new SpdyStream(id, headers, { send, onClosed: () => this.#streams.delete(id) });
    this.#streams.set(id, stream);
    const reply = await this.#headers.encode(new Map());
    void send(controlFrame(frameTypes.synReply, Buffer.concat([integers(id), reply])));
    onStream(stream);
    if (isLast) await stream.receive(Buffer.alloc(0), true);
  }
}

function integers(...values: readonly number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length);
  for (const [i, value] of values.entries()) bytes.writeUInt32BE(value, 4 * i);
  return bytes;
}

function controlFrame(type: number, payload: Buffer): Buffer {
  const head = Buffer.alloc(HEADER_BYTES);
  head.writeUInt16BE(0x8000 | VERSION, 0);
  head.writeUInt16BE(type, 2);
  head.writeUIntBE(payload.length, 5, 3);
  return Buffer.concat([head, payload]);
}

function dataFrame(id: number, payload: Buffer, flags: number): Buffer {
  const head = Buffer.alloc(HEADER_BYTES);
  head.writeUInt32BE(id, 0);
  head[4] = flags;
  head.writeUIntBE(payload.length, 5, 3);
  return Buffer.concat([head, payload]);
}
