import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import {
  errorCodes,
  flags,
  frame,
  FRAME_BYTES_MAX,
  FRAME_HEAD_BYTES,
  FrameSplitter,
  frameTypes,
  Http2Error,
  numbersFrame,
  PREFACE,
  settings,
  settingsFrame,
  writeFrameHead,
  type ErrorCode,
} from './frames.ts';
import { HpackDecoder, HpackError, type Header } from './hpack-decoder.ts';
import { encodeHeaders } from './hpack-encoder.ts';
import { Http2Stream, type StreamConnection } from './http2-stream.ts';
import { isRegularField } from './request-head.ts';

const WINDOW_DEFAULT_BYTES = 65_535;
const WINDOW_MAX_BYTES = 0x7fff_ffff;
const STREAM_ID_MAX = 0x7fff_ffff;
/** A stream dependency and a weight. */
const PRIORITY_BYTES = 5;
const SOCKET_BACKLOG_BYTES_DEFAULT = 1 << 20;
/** The connection is closed above this write buffer size, as when a client sends PING or SETTINGS but never reads the acks. */
const SOCKET_BACKLOG_BYTES_LIMIT = 8 << 20;
/** A SETTINGS frame may have this many entries, as in Go. Each can change the window of every stream. */
const SETTINGS_MAX = 100;
/** Pending output up to this size is concatenated into a single socket write. */
const COALESCE_BYTES_MAX = 256 << 10;

const headersTooLarge = encodeHeaders([[':status', '431']]);
/** The HPACK instruction that sets the size of the dynamic table to 0. */
const noDynamicTable = Buffer.from([0x20]);

/** The limits that a connection advertises in its SETTINGS, and enforces. */
export interface Http2Limits {
  /** Maximum number of concurrent streams. */
  readonly streamsMax: number;
  /** The receive window of each stream. At least 65,535, which clients assume until they have the SETTINGS. */
  readonly streamWindowBytes: number;
  /** Bounds the memory for one client's unread requests. Default: the sum of the streams' windows, so that none delays another. */
  readonly connectionWindowBytes?: number;
  /**
   * Streams stop sending DATA while the socket's write buffer exceeds this size, and resume when it is empty. At least 64 KiB, the
   * size from which a socket emits `drain`. Default: 1 MiB.
   */
  readonly socketBacklogBytes?: number;
  /** Maximum payload of a received frame. Default: 16,384. */
  readonly frameBytesMax?: number;
  /** Maximum size of a request's header list (RFC 9113, 6.5.2). A larger one gets 431. */
  readonly headerBytesMax: number;
}

interface Http2ConnectionOptions extends Http2Limits {
  /** Called when a request's headers have arrived. Must not throw. */
  readonly onStream: (stream: Http2Stream) => void;
  /** Called when the connection closes, with the protocol error that caused it, if any. */
  readonly onClosed: (error: Http2Error | undefined) => void;
}

interface HeaderBlock {
  readonly stream: number;
  readonly endStream: boolean;
  readonly dependsOnItself: boolean;
  readonly parts: Buffer[];
  bytes: number;
}

/**
 * The server side of an HTTP/2 connection (RFC 9113), without push, priorities or upgrade. docs/decisions/0004 says why it replaces
 * node:http2.
 */
export class Http2Connection implements StreamConnection {
  readonly #socket: Socket & Partial<Pick<TLSSocket, 'disableRenegotiation' | 'getProtocol'>>;
  readonly #options: Http2ConnectionOptions;
  readonly #splitter: FrameSplitter;
  readonly #hpack: HpackDecoder;
  readonly #receiveWindowBytes: number;
  readonly #streams = new Map<number, Http2Stream>();
  /** Streams whose queued data is blocked by flow control or socket backpressure. */
  readonly #blocked = new Set<Http2Stream>();
  #preface: Buffer | undefined = Buffer.alloc(0);
  #isFirstFrame = true;
  /** Whether the next header block must acknowledge a change of SETTINGS_HEADER_TABLE_SIZE (RFC 7541, 4.2). */
  #owesTableSize = false;
  #pings = 0;
  readonly #pingCallbacks = new Map<number, () => void>();
  #lastStream = 0;
  /** The stream ID that GOAWAY reports. It must not grow after the first one (RFC 9113, 6.8). */
  #lastAcceptedStream = 0;
  /** The highest stream that the server has reset. Up to it, frames of closed streams may have been in flight (RFC 9113, 5.1). */
  #lastResetStream = 0;
  #block: HeaderBlock | undefined;
  #sendWindow = WINDOW_DEFAULT_BYTES;
  #peerStreamWindow = WINDOW_DEFAULT_BYTES;
  /** Received bytes that have not been consumed yet. */
  #received = 0;
  /** Consumed bytes that have not been returned to the client in a WINDOW_UPDATE yet. */
  #uncredited = 0;
  #out: Uint8Array[] = [];
  #outBytes = 0;
  #flushScheduled = false;
  #closing = false;
  #closed = false;

  constructor(socket: Socket, options: Http2ConnectionOptions) {
    this.#socket = socket;
    this.#options = options;
    const { streamsMax, streamWindowBytes, headerBytesMax, frameBytesMax = FRAME_BYTES_MAX } = options;
    this.#splitter = new FrameSplitter(frameBytesMax);
    this.#hpack = new HpackDecoder(headerBytesMax);
    this.#receiveWindowBytes = Math.min(
      options.connectionWindowBytes ?? streamsMax * streamWindowBytes,
      WINDOW_MAX_BYTES,
    );
    socket.setNoDelay(true);
    this.#write(
      settingsFrame([
        [settings.MAX_CONCURRENT_STREAMS, streamsMax],
        [settings.INITIAL_WINDOW_SIZE, streamWindowBytes],
        [settings.MAX_FRAME_SIZE, frameBytesMax],
        [settings.MAX_HEADER_LIST_SIZE, headerBytesMax],
      ]),
    );
    this.#write(numbersFrame(frameTypes.WINDOW_UPDATE, 0, this.#receiveWindowBytes - WINDOW_DEFAULT_BYTES));
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    socket.on('drain', () => this.#pumpBlocked());
    // This makes a TLS renegotiation an error (RFC 9113, 9.2.1), though one that does not close the socket.
    this.#socket.disableRenegotiation?.();
    socket.on('error', () => socket.destroy());
    socket.on('end', () => socket.destroy());
    socket.once('close', () => this.#end(undefined));
  }

  /** Whether the client's preface and SETTINGS have arrived. */
  get hasPreface(): boolean {
    return !this.#isFirstFrame;
  }

  /** Sends a PING, and calls `onAck` when the client has answered it. */
  ping(onAck: () => void): void {
    this.#pingCallbacks.set(++this.#pings, onAck);
    this.#write(numbersFrame(frameTypes.PING, 0, 0, this.#pings));
  }

  /** Tells the client to open no more streams, but still serves those that are on their way (RFC 9113, 6.8). Call `close` next. */
  announceClose(): void {
    if (!this.#closing) this.#write(numbersFrame(frameTypes.GOAWAY, 0, STREAM_ID_MAX, errorCodes.NO_ERROR));
  }

  /** Sends GOAWAY, refuses new streams, and closes the socket when the open streams have finished. */
  close(): void {
    if (this.#closing || this.#closed) return;
    this.#closing = true;
    this.#write(numbersFrame(frameTypes.GOAWAY, 0, this.#lastAcceptedStream, errorCodes.NO_ERROR));
    this.#endIfIdle();
  }

  /** Sends GOAWAY with an error code, and closes all streams. */
  fail(error: Http2Error): void {
    this.#end(error);
  }

  destroy(): void {
    this.#socket.destroy();
  }

  get sendable(): number {
    const { socketBacklogBytes = SOCKET_BACKLOG_BYTES_DEFAULT } = this.#options;
    return this.#socket.writableLength + this.#outBytes > socketBacklogBytes ? 0 : this.#sendWindow;
  }

  sendData(stream: number, parts: readonly Uint8Array[], length: number): void {
    this.#sendWindow -= length;
    const head = Buffer.allocUnsafe(FRAME_HEAD_BYTES);
    writeFrameHead(head, 0, frameTypes.DATA, 0, stream, length);
    this.#write(head);
    for (const part of parts) this.#write(part);
  }

  sendHeaders(stream: number, fields: Buffer, endStream: boolean): void {
    const block = this.#owesTableSize ? Buffer.concat([noDynamicTable, fields]) : fields;
    this.#owesTableSize = false;
    for (let at = 0; at === 0 || at < block.length; at += FRAME_BYTES_MAX) {
      const end = at + FRAME_BYTES_MAX;
      const flag = (end >= block.length ? flags.END_HEADERS : 0) | (endStream && at === 0 ? flags.END_STREAM : 0);
      this.#write(
        frame(at === 0 ? frameTypes.HEADERS : frameTypes.CONTINUATION, flag, stream, block.subarray(at, end)),
      );
    }
  }

  sendEnd(stream: number): void {
    this.#write(frame(frameTypes.DATA, flags.END_STREAM, stream, Buffer.alloc(0)));
  }

  sendReset(stream: number, code: ErrorCode): void {
    this.#lastResetStream = Math.max(this.#lastResetStream, stream);
    this.#write(numbersFrame(frameTypes.RST_STREAM, stream, errorCodes[code]));
  }

  sendWindowUpdate(stream: number, bytes: number): void {
    this.#write(numbersFrame(frameTypes.WINDOW_UPDATE, stream, bytes));
  }

  consumed(bytes: number): void {
    this.#received -= bytes;
    this.#uncredited += bytes;
    if (this.#uncredited < Math.min(this.#receiveWindowBytes, this.#options.streamWindowBytes) / 4 || this.#closed)
      return;
    this.#write(numbersFrame(frameTypes.WINDOW_UPDATE, 0, this.#uncredited));
    this.#uncredited = 0;
  }

  blocked(stream: Http2Stream): void {
    this.#blocked.add(stream);
  }

  closed(stream: Http2Stream): void {
    this.#streams.delete(stream.id);
    this.#blocked.delete(stream);
    if (this.#closing) this.#endIfIdle();
  }

  #endIfIdle(): void {
    if (this.#streams.size > 0 || this.#closed) return;
    this.#flush();
    this.#socket.end();
  }

  /** Buffers output, which is flushed in one batch on the next tick. */
  #write(bytes: Uint8Array): void {
    this.#out.push(bytes);
    this.#outBytes += bytes.length;
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    process.nextTick(() => this.#flush());
  }

  #flush(): void {
    this.#flushScheduled = false;
    const out = this.#out;
    if (out.length === 0) return;
    const bytes = this.#outBytes;
    this.#out = [];
    this.#outBytes = 0;
    const socket = this.#socket;
    if (!socket.writable) return;
    if (socket.writableLength > SOCKET_BACKLOG_BYTES_LIMIT) {
      this.#end(new Http2Error('ENHANCE_YOUR_CALM', 'client is not reading responses'));
      return;
    }
    if (out.length === 1) socket.write(out[0] as Uint8Array);
    else if (bytes <= COALESCE_BYTES_MAX) socket.write(Buffer.concat(out, bytes));
    else {
      socket.cork();
      for (const each of out) socket.write(each);
      socket.uncork();
    }
    // A write that completes synchronously emits no `drain`.
    if (this.#blocked.size > 0 && socket.writableLength === 0) this.#pumpBlocked();
  }

  /** A stream that blocks again moves to the end, so that a fast one cannot starve the others. */
  #pumpBlocked(): void {
    for (const stream of Array.from(this.#blocked)) {
      if (this.sendable <= 0) return;
      if (this.#blocked.delete(stream)) stream.pump();
    }
  }

  #receive(chunk: Buffer): void {
    if (this.#closed) return;
    try {
      const data = this.#preface === undefined ? chunk : this.#readPreface(chunk);
      if (data !== undefined)
        this.#splitter.push(data, (type, flag, stream, payload) => this.#frame(type, flag, stream, payload));
    } catch (error) {
      if (error instanceof Http2Error) this.#end(error);
      else if (error instanceof HpackError) this.#end(new Http2Error('COMPRESSION_ERROR', error.message));
      else throw error;
    }
  }

  /** Validates the client preface. @returns the bytes after it, or undefined while it is incomplete */
  #readPreface(chunk: Buffer): Buffer | undefined {
    const seen = Buffer.concat([this.#preface ?? PREFACE, chunk]);
    this.#preface = seen;
    const length = Math.min(seen.length, PREFACE.length);
    if (!seen.subarray(0, length).equals(PREFACE.subarray(0, length)))
      throw new Http2Error('PROTOCOL_ERROR', 'invalid connection preface');
    if (seen.length < PREFACE.length) return undefined;
    if (['TLSv1', 'TLSv1.1'].includes(this.#socket.getProtocol?.() ?? ''))
      throw new Http2Error('INADEQUATE_SECURITY', 'TLS 1.2 or later is required');
    this.#preface = undefined;
    return seen.subarray(PREFACE.length);
  }

  /** Closes the connection and all its streams. A protocol error is first reported in a GOAWAY. */
  #end(error: Http2Error | undefined): void {
    if (this.#closed) return;
    this.#closed = true;
    if (error !== undefined && this.#socket.writable) {
      this.#out.push(numbersFrame(frameTypes.GOAWAY, 0, this.#lastAcceptedStream, errorCodes[error.code]));
      this.#socket.end(Buffer.concat(this.#out));
      this.#socket.destroySoon();
    }
    this.#out = [];
    this.#outBytes = 0;
    for (const stream of this.#streams.values()) stream.close();
    this.#options.onClosed(error);
  }

  #frame(type: number, flag: number, stream: number, payload: Buffer): void {
    if (this.#closed) return;
    if (this.#isFirstFrame && type !== frameTypes.SETTINGS)
      throw new Http2Error('PROTOCOL_ERROR', 'first frame must be SETTINGS');
    this.#isFirstFrame = false;
    if (this.#block !== undefined && (type !== frameTypes.CONTINUATION || stream !== this.#block.stream))
      throw new Http2Error('PROTOCOL_ERROR', 'expected a CONTINUATION frame');
    switch (type) {
      case frameTypes.DATA:
        this.#dataFrame(flag, stream, payload);
        return;
      case frameTypes.HEADERS:
        this.#headersFrame(flag, stream, payload);
        return;
      case frameTypes.CONTINUATION:
        this.#continuationFrame(flag, payload);
        return;
      case frameTypes.RST_STREAM:
        this.#checkStream(stream, payload.length === 4);
        this.#streams.get(stream)?.close();
        return;
      case frameTypes.SETTINGS:
        this.#settingsFrame(flag, stream, payload);
        return;
      case frameTypes.PING:
        checkSize(payload.length === 8);
        if (stream !== 0) throw new Http2Error('PROTOCOL_ERROR', 'PING must use stream 0');
        if ((flag & flags.ACK) === 0) this.#write(frame(frameTypes.PING, flags.ACK, 0, payload));
        else this.#pingAck(payload.readUInt32BE(4));
        return;
      case frameTypes.WINDOW_UPDATE:
        this.#windowFrame(stream, payload);
        return;
      case frameTypes.PRIORITY:
        this.#priorityFrame(stream, payload);
        return;
      case frameTypes.GOAWAY:
        // A valid one needs no action, because the client then closes the connection.
        if (stream !== 0) throw new Http2Error('PROTOCOL_ERROR', 'GOAWAY must use stream 0');
        checkSize(payload.length >= 8);
        return;
      case frameTypes.PUSH_PROMISE:
        throw new Http2Error('PROTOCOL_ERROR', 'PUSH_PROMISE from a client');
      default:
      // Unknown frames are ignored (RFC 9113, 4.1).
    }
  }

  /** Priorities are validated, but not used. */
  #priorityFrame(id: number, payload: Buffer): void {
    if (id === 0) throw new Http2Error('PROTOCOL_ERROR', 'PRIORITY must not use stream 0');
    checkSize(payload.length === PRIORITY_BYTES);
    if (dependencyOf(payload) !== id) return;
    // An idle stream must not be reset, so its error closes the connection.
    this.#checkStream(id, true);
    this.#streams.get(id)?.reset('PROTOCOL_ERROR');
  }

  #pingAck(id: number): void {
    const onAck = this.#pingCallbacks.get(id);
    this.#pingCallbacks.delete(id);
    onAck?.();
  }

  /** Checks that a frame has a valid size and refers to an open or closed stream, not an idle one. */
  #checkStream(stream: number, isSizeRight: boolean): void {
    checkSize(isSizeRight);
    if (stream % 2 === 0 || stream > this.#lastStream)
      throw new Http2Error('PROTOCOL_ERROR', 'frame on an idle stream');
  }

  #dataFrame(flag: number, id: number, payload: Buffer): void {
    this.#checkStream(id, true);
    const data = (flag & flags.PADDED) === 0 ? payload : unpad(payload);
    this.#received += payload.length;
    if (this.#received + this.#uncredited > this.#receiveWindowBytes)
      throw new Http2Error('FLOW_CONTROL_ERROR', 'flow-control window exceeded');
    const stream = this.#streams.get(id);
    if (stream === undefined || stream.remoteEnded) {
      // The stream may have been reset while this frame was in flight. Its data still counts toward connection flow control.
      this.consumed(payload.length);
      if (stream !== undefined) stream.reset('STREAM_CLOSED');
      else if (id > this.#lastResetStream) this.sendReset(id, 'STREAM_CLOSED');
      return;
    }
    if (payload.length > data.length) stream.receivePadding(payload.length - data.length);
    if (data.length > 0 && !stream.receive(data)) {
      stream.reset('FLOW_CONTROL_ERROR');
      return;
    }
    if ((flag & flags.END_STREAM) !== 0) stream.receiveEnd();
  }

  #headersFrame(flag: number, stream: number, payload: Buffer): void {
    if (stream % 2 === 0) throw new Http2Error('PROTOCOL_ERROR', 'client stream ID must be odd');
    let fragment = (flag & flags.PADDED) === 0 ? payload : unpad(payload);
    let dependsOnItself = false;
    if ((flag & flags.PRIORITY) !== 0) {
      checkSize(fragment.length >= PRIORITY_BYTES);
      dependsOnItself = dependencyOf(fragment) === stream;
      fragment = fragment.subarray(PRIORITY_BYTES);
    }
    const block = {
      stream,
      endStream: (flag & flags.END_STREAM) !== 0,
      dependsOnItself,
      parts: [fragment],
      bytes: fragment.length,
    };
    if ((flag & flags.END_HEADERS) === 0) this.#block = block;
    else this.#headers(block);
  }

  #continuationFrame(flag: number, payload: Buffer): void {
    const block = this.#block;
    if (block === undefined) throw new Http2Error('PROTOCOL_ERROR', 'unexpected CONTINUATION frame');
    block.parts.push(payload);
    // Count the frame header too, so that a flood of empty CONTINUATION frames hits the limit. Like Go's, it leaves room for a 431.
    block.bytes += payload.length + FRAME_HEAD_BYTES;
    if (block.bytes > 2 * this.#options.headerBytesMax)
      throw new Http2Error('ENHANCE_YOUR_CALM', 'headers are too large');
    if ((flag & flags.END_HEADERS) === 0) return;
    this.#block = undefined;
    this.#headers(block);
  }

  #headers(block: HeaderBlock): void {
    const { parts, endStream, stream: id } = block;
    // Decode the block even if the stream is refused, to keep the dynamic table in sync with the client's.
    const fields = this.#hpack.decode(parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts));
    if (id <= this.#lastStream) {
      this.#trailers(block, fields ?? []);
      return;
    }
    this.#lastStream = id;
    if (!this.#closing) this.#lastAcceptedStream = id;
    if (block.dependsOnItself) {
      this.sendReset(id, 'PROTOCOL_ERROR');
      return;
    }
    if (this.#closing || this.#streams.size >= this.#options.streamsMax) {
      this.sendReset(id, 'REFUSED_STREAM');
      return;
    }
    const windows = { sendWindowBytes: this.#peerStreamWindow, receiveWindowBytes: this.#options.streamWindowBytes };
    const stream = new Http2Stream(this, { id, fields: fields ?? [], hasBody: !endStream, ...windows });
    this.#streams.set(id, stream);
    if (fields === undefined) stream.sendHeaders(headersTooLarge, { endStream: true });
    else this.#options.onStream(stream);
    if (endStream) stream.receiveEnd();
  }

  /** Handles a header block that cannot open a stream. Trailers are validated, but no server uses them. */
  #trailers({ stream: id, endStream }: HeaderBlock, fields: readonly Header[]): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) {
      if (id > this.#lastResetStream || fields.some(([name]) => name === ':method'))
        throw new Http2Error('PROTOCOL_ERROR', 'stream ID must be above the previous one');
    } else if (stream.remoteEnded) stream.reset('STREAM_CLOSED');
    else if (endStream && fields.every(isRegularField)) stream.receiveEnd();
    else stream.reset('PROTOCOL_ERROR');
  }

  #settingsFrame(flag: number, stream: number, payload: Buffer): void {
    if (stream !== 0) throw new Http2Error('PROTOCOL_ERROR', 'SETTINGS must use stream 0');
    if ((flag & flags.ACK) !== 0) {
      checkSize(payload.length === 0);
      return;
    }
    checkSize(payload.length % 6 === 0);
    if (payload.length > 6 * SETTINGS_MAX) throw new Http2Error('PROTOCOL_ERROR', 'too many settings');
    let changesTableSize = false;
    for (let at = 0; at < payload.length; at += 6) {
      const value = payload.readUInt32BE(at + 2);
      switch (payload.readUInt16BE(at)) {
        case settings.HEADER_TABLE_SIZE:
          changesTableSize = true;
          break;
        case settings.ENABLE_PUSH:
        case settings.ENABLE_CONNECT_PROTOCOL:
          if (value > 1) throw new Http2Error('PROTOCOL_ERROR', 'a boolean setting must be 0 or 1');
          break;
        case settings.INITIAL_WINDOW_SIZE:
          if (value > WINDOW_MAX_BYTES) throw new Http2Error('FLOW_CONTROL_ERROR', 'window is too large');
          this.#changeWindows(value - this.#peerStreamWindow);
          this.#peerStreamWindow = value;
          break;
        case settings.MAX_FRAME_SIZE:
          if (value < FRAME_BYTES_MAX || value > 0xff_ffff)
            throw new Http2Error('PROTOCOL_ERROR', 'invalid SETTINGS_MAX_FRAME_SIZE');
          break;
        default:
        // The other settings are irrelevant, because the server neither pushes nor opens streams.
      }
    }
    this.#write(frame(frameTypes.SETTINGS, flags.ACK, 0, Buffer.alloc(0)));
    this.#owesTableSize ||= changesTableSize;
  }

  #changeWindows(bytes: number): void {
    for (const stream of this.#streams.values())
      if (!stream.addWindow(bytes)) throw new Http2Error('FLOW_CONTROL_ERROR', 'window is too large');
  }

  #windowFrame(id: number, payload: Buffer): void {
    checkSize(payload.length === 4);
    const bytes = payload.readUInt32BE(0) & WINDOW_MAX_BYTES;
    if (id !== 0) {
      this.#checkStream(id, true);
      const stream = this.#streams.get(id);
      if (stream === undefined) return;
      if (bytes === 0) stream.reset('PROTOCOL_ERROR');
      else if (!stream.addWindow(bytes)) stream.reset('FLOW_CONTROL_ERROR');
      return;
    }
    if (bytes === 0) throw new Http2Error('PROTOCOL_ERROR', 'WINDOW_UPDATE with a zero increment');
    this.#sendWindow += bytes;
    if (this.#sendWindow > WINDOW_MAX_BYTES) throw new Http2Error('FLOW_CONTROL_ERROR', 'window is too large');
    this.#pumpBlocked();
  }
}

const dependencyOf = (priority: Buffer): number => priority.readUInt32BE(0) & STREAM_ID_MAX;

function checkSize(isRight: boolean): void {
  if (!isRight) throw new Http2Error('FRAME_SIZE_ERROR', 'invalid frame size');
}

/** Strips the padding from a frame's payload (RFC 9113, 6.1). */
function unpad(payload: Buffer): Buffer {
  checkSize(payload.length > 0);
  const padding = payload.readUInt8(0);
  if (padding >= payload.length) throw new Http2Error('PROTOCOL_ERROR', 'padding is longer than the frame');
  return payload.subarray(1, payload.length - padding);
}
