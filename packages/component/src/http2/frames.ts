/*
 * RFC 9113, section 4.1:
 *
 *   frame = length:u24 type:u8 flags:u8 stream:u32 payload                 all big-endian
 */
export const FRAME_HEAD_BYTES = 9;
/** Maximum payload of the frames that are sent: the default and smallest permitted value of SETTINGS_MAX_FRAME_SIZE. */
export const FRAME_BYTES_MAX = 16_384;
export const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');

export const frameTypes = {
  DATA: 0,
  HEADERS: 1,
  PRIORITY: 2,
  RST_STREAM: 3,
  SETTINGS: 4,
  PUSH_PROMISE: 5,
  PING: 6,
  GOAWAY: 7,
  WINDOW_UPDATE: 8,
  CONTINUATION: 9,
} as const;

export const flags = { ACK: 0x1, END_STREAM: 0x1, END_HEADERS: 0x4, PADDED: 0x8, PRIORITY: 0x20 } as const;

export const settings = {
  HEADER_TABLE_SIZE: 1,
  ENABLE_PUSH: 2,
  MAX_CONCURRENT_STREAMS: 3,
  INITIAL_WINDOW_SIZE: 4,
  MAX_FRAME_SIZE: 5,
  MAX_HEADER_LIST_SIZE: 6,
  ENABLE_CONNECT_PROTOCOL: 8,
} as const;

/** HTTP/2 error codes (RFC 9113, section 7). */
export const errorCodes = {
  NO_ERROR: 0,
  PROTOCOL_ERROR: 1,
  INTERNAL_ERROR: 2,
  FLOW_CONTROL_ERROR: 3,
  STREAM_CLOSED: 5,
  FRAME_SIZE_ERROR: 6,
  REFUSED_STREAM: 7,
  CANCEL: 8,
  COMPRESSION_ERROR: 9,
  ENHANCE_YOUR_CALM: 11,
  INADEQUATE_SECURITY: 12,
} as const;
export type ErrorCode = keyof typeof errorCodes;

/** An HTTP/2 connection error: a protocol violation by the client that closes the connection. */
export class Http2Error extends Error {
  override readonly name = 'Http2Error';
  readonly code: ErrorCode;

  constructor(code: ErrorCode, message: string) {
    super(`http2: ${message}`);
    this.code = code;
  }
}

/** Writes the 9-byte header of a frame with a payload of `length` bytes. */
export function writeFrameHead(
  target: Buffer,
  at: number,
  type: number,
  flag: number,
  stream: number,
  length: number,
): void {
  target[at] = length >>> 16;
  target[at + 1] = length >>> 8;
  target[at + 2] = length;
  target[at + 3] = type;
  target[at + 4] = flag;
  target[at + 5] = stream >>> 24;
  target[at + 6] = stream >>> 16;
  target[at + 7] = stream >>> 8;
  target[at + 8] = stream;
}

export function frame(type: number, flag: number, stream: number, payload: Buffer): Buffer {
  const bytes = Buffer.allocUnsafe(FRAME_HEAD_BYTES + payload.length);
  writeFrameHead(bytes, 0, type, flag, stream, payload.length);
  bytes.set(payload, FRAME_HEAD_BYTES);
  return bytes;
}

/** Builds a frame whose payload is a sequence of 32-bit integers. */
export function numbersFrame(type: number, stream: number, ...numbers: readonly number[]): Buffer {
  const payload = Buffer.allocUnsafe(4 * numbers.length);
  for (const [i, number] of numbers.entries()) payload.writeUInt32BE(number, 4 * i);
  return frame(type, 0, stream, payload);
}

export function settingsFrame(values: readonly (readonly [setting: number, value: number])[]): Buffer {
  const payload = Buffer.allocUnsafe(6 * values.length);
  for (const [i, [setting, value]] of values.entries()) {
    payload.writeUInt16BE(setting, 6 * i);
    payload.writeUInt32BE(value, 6 * i + 2);
  }
  return frame(frameTypes.SETTINGS, 0, 0, payload);
}

/** Splits a client's byte stream into HTTP/2 frames. */
export class FrameSplitter {
  readonly #payloadBytesMax: number;
  /** An incomplete frame. It is concatenated only once it has `#neededBytes`, so that small chunks cost linear time. */
  #parts: Buffer[] = [];
  #bytes = 0;
  #neededBytes = 0;

  constructor(payloadBytesMax = FRAME_BYTES_MAX) {
    this.#payloadBytesMax = payloadBytesMax;
  }

  /** Calls `visit` for each frame that `chunk` completes. @throws Http2Error for an oversized frame; any error from `visit` */
  push(chunk: Buffer, visit: (type: number, flag: number, stream: number, payload: Buffer) => void): void {
    this.#parts.push(chunk);
    this.#bytes += chunk.length;
    if (this.#bytes < this.#neededBytes) return;
    const data = this.#parts.length === 1 ? chunk : Buffer.concat(this.#parts);
    let at = 0;
    this.#neededBytes = 0;
    while (data.length - at >= FRAME_HEAD_BYTES) {
      const length = data.readUIntBE(at, 3);
      if (length > this.#payloadBytesMax) throw new Http2Error('FRAME_SIZE_ERROR', 'frame is too large');
      const end = at + FRAME_HEAD_BYTES + length;
      if (end > data.length) {
        this.#neededBytes = end - at;
        break;
      }
      const stream = data.readUInt32BE(at + 5) & 0x7fff_ffff;
      visit(data[at + 3] ?? 0, data[at + 4] ?? 0, stream, data.subarray(at + FRAME_HEAD_BYTES, end));
      at = end;
    }
    this.#bytes = data.length - at;
    this.#parts = this.#bytes === 0 ? [] : [data.subarray(at)];
  }
}
