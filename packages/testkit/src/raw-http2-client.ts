import type { Duplex } from 'node:stream';
import { encodeHeaders, frames, HpackDecoder, type Header } from '@naru/component/http2';

const { errorCodes, flags, frame, FRAME_BYTES_MAX, FrameSplitter, frameTypes, numbersFrame, PREFACE, settings } =
  frames;
const WINDOW_BYTES = 2 ** 30;

export interface RawHttp2Response {
  /** The status codes of all responses, including 1xx. */
  readonly statuses: number[];
  readonly headers: Header[];
  body: string;
  /** Set if the stream was reset, or the connection closed, before the response ended. */
  failure?: string;
}

export interface RawHttp2Stream {
  /** Resolves with the first response headers, or when the stream has ended. */
  readonly started: Promise<void>;
  readonly ended: Promise<RawHttp2Response>;
  cancel(): void;
}

/** An HTTP/2 client that sends any fields, which node:http2 would validate. It ignores the server's limits and flow control. */
export class RawHttp2Client implements Disposable {
  readonly #socket: Duplex;
  readonly #decoder = new HpackDecoder(Infinity);
  readonly #streams = new Map<number, { response: RawHttp2Response; start(): void; end(failure?: string): void }>();
  #block: Buffer[] = [];
  #blockEndsStream = false;
  #lastId = -1;

  constructor(socket: Duplex) {
    this.#socket = socket;
    const splitter = new FrameSplitter();
    socket.on('data', (chunk: Buffer) => splitter.push(chunk, (...each) => this.#receive(...each)));
    socket.on('error', () => socket.destroy());
    socket.once('close', () => {
      for (const stream of this.#streams.values()) stream.end('connection closed');
    });
    const window = numbersFrame(frameTypes.WINDOW_UPDATE, 0, WINDOW_BYTES);
    socket.write(
      Buffer.concat([PREFACE, frames.settingsFrame([[settings.INITIAL_WINDOW_SIZE, WINDOW_BYTES]]), window]),
    );
  }

  /** `body` is sent at once; with `null`, the request stays open without one. */
  request(fields: readonly Header[], body?: string | null): RawHttp2Stream {
    const id = (this.#lastId += 2);
    const [started, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<RawHttp2Response>()];
    const response: RawHttp2Response = { statuses: [], headers: [], body: '' };
    const end = (failure?: string): void => {
      this.#streams.delete(id);
      started.resolve();
      ended.resolve(failure === undefined ? response : { ...response, failure });
    };
    this.#streams.set(id, { response, start: started.resolve, end });
    const out: Buffer[] = [];
    const block = encodeHeaders(fields);
    for (let at = 0; at < block.length; at += FRAME_BYTES_MAX) {
      const part = block.subarray(at, at + FRAME_BYTES_MAX);
      const isLast = at + part.length === block.length;
      const flag = (isLast ? flags.END_HEADERS : 0) | (at === 0 && body === undefined ? flags.END_STREAM : 0);
      out.push(frame(at === 0 ? frameTypes.HEADERS : frameTypes.CONTINUATION, flag, id, part));
    }
    if (typeof body === 'string') out.push(frame(frameTypes.DATA, flags.END_STREAM, id, Buffer.from(body)));
    if (this.#socket.writable) this.#write(Buffer.concat(out));
    else end('connection closed');
    const cancel = (): void => {
      this.#write(numbersFrame(frameTypes.RST_STREAM, id, errorCodes.CANCEL));
      end('canceled');
    };
    return { started: started.promise, ended: ended.promise, cancel };
  }

  /** The frames of one tick are sent together, so that the server handles them without a pause. */
  #write(bytes: Buffer): void {
    this.#socket.cork();
    this.#socket.write(bytes);
    process.nextTick(() => this.#socket.uncork());
  }

  #receive(type: number, flag: number, id: number, payload: Buffer): void {
    const stream = this.#streams.get(id);
    const hasFirstFlag = (flag & flags.END_STREAM) !== 0;
    if (type === frameTypes.SETTINGS && !hasFirstFlag) this.#write(frame(type, flags.ACK, 0, Buffer.alloc(0)));
    if (type === frameTypes.PING && !hasFirstFlag) this.#write(frame(type, flags.ACK, 0, payload));
    if (type === frameTypes.RST_STREAM) stream?.end(`reset ${payload.readUInt32BE(0)}`);
    if (type === frameTypes.DATA && stream !== undefined) {
      stream.response.body += payload.toString('latin1');
      if (hasFirstFlag) stream.end();
    }
    if (type === frameTypes.HEADERS) [this.#block, this.#blockEndsStream] = [[], hasFirstFlag];
    else if (type !== frameTypes.CONTINUATION) return;
    this.#block.push(payload);
    if ((flag & flags.END_HEADERS) === 0) return;
    for (const [name, value] of this.#decoder.decode(Buffer.concat(this.#block)) ?? [])
      if (name === ':status') stream?.response.statuses.push(Number(value));
      else stream?.response.headers.push([name, value]);
    stream?.start();
    if (this.#blockEndsStream) stream?.end();
  }

  [Symbol.dispose](): void {
    this.#socket.destroy();
  }
}
