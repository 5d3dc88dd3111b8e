import type { Duplex } from 'node:stream';
import type { Status } from '@naru/api';
import { batchWrites, drained } from '@naru/component';
import {
  encodeStatus,
  parseSize,
  type RemoteCommandConnection,
  type RemoteCommandInput,
  type RemoteCommandStreams,
} from './remote-command.ts';
import { SpdySession, type SpdyStream } from './spdy-session.ts';

/** The `X-Stream-Protocol-Version` of exec and attach over SPDY. This version reports the exit code. */
export const spdyCommandProtocol = 'v4.channel.k8s.io';
/** How long the client may take to open its streams, as upstream. */
const STREAMS_TIMEOUT_MS = 30_000;

/** Runs a SPDY session on an upgraded socket. The session ends when the socket closes. */
export function openSpdySession(
  socket: Duplex,
  options: { readonly stop: AbortSignal; readonly onStream: (stream: SpdyStream) => void },
): SpdySession {
  const { stop, onStream } = options;
  // Shared, since thousands of streams may wait.
  let whenDrained: Promise<void> | undefined;
  const session = new SpdySession({
    send(bytes) {
      batchWrites(socket);
      if (socket.destroyed || socket.write(bytes)) return undefined;
      whenDrained ??= drained(socket).finally(() => (whenDrained = undefined));
      return whenDrained;
    },
    onStream,
  });
  const leave = (): void => void socket.destroy();
  stop.addEventListener('abort', leave, { once: true });
  socket.once('close', () => {
    stop.removeEventListener('abort', leave);
    session.disconnect();
  });
  socket.on('error', leave);
  socket.on('data', (bytes: Buffer) => {
    // Backpressure: pause the socket until this chunk is processed.
    socket.pause();
    session.receive(bytes).then(() => void socket.resume(), leave);
  });
  return session;
}

type StreamType = 'error' | 'stdin' | 'stdout' | 'stderr' | 'resize';

/**
 * An exec or attach connection over SPDY, as kubectl before 1.31 uses. Error, stdin, stdout, stderr and resize each have a
 * stream.
 */
export class SpdyConnection implements RemoteCommandConnection {
  readonly #socket: Duplex;
  readonly #gone = new AbortController();
  readonly #streams = new Map<string, SpdyStream>();
  #onStream: () => void = () => undefined;

  private constructor(socket: Duplex) {
    this.#socket = socket;
    socket.once('close', () => this.#gone.abort());
  }

  /** Resolves when the client has opened all its streams. Rejects if it disconnects or times out first. */
  static async accept(socket: Duplex, wanted: RemoteCommandStreams, stop: AbortSignal): Promise<SpdyConnection> {
    const connection = new SpdyConnection(socket);
    const types: StreamType[] = ['error'];
    for (const type of ['stdin', 'stdout', 'stderr'] as const) if (wanted[type]) types.push(type);
    if (wanted.tty) types.push('resize');
    const complete = Promise.withResolvers<void>();
    const timer = setTimeout(() => socket.destroy(), STREAMS_TIMEOUT_MS);
    socket.once('close', () => complete.reject(new Error('the client disconnected before creating its streams')));
    connection.#onStream = () => {
      if (types.every((each) => connection.#streams.has(each))) complete.resolve();
    };
    openSpdySession(socket, {
      stop,
      onStream: (stream) => {
        const type = stream.headers.get('streamtype') ?? '';
        // Input waits in its stream's buffer until `open`.
        if (type !== 'stdin' && type !== 'resize') stream.incoming.resume();
        connection.#streams.set(type, stream);
        connection.#onStream();
      },
    });
    await complete.promise.finally(() => clearTimeout(timer));
    return connection;
  }

  get signal(): AbortSignal {
    return this.#gone.signal;
  }

  open(input: RemoteCommandInput | undefined, streams: RemoteCommandStreams): void {
    if (!streams.stdin) input?.stdin.end();
    const stdin = this.#streams.get('stdin');
    if (input === undefined) stdin?.incoming.resume();
    else void stdin?.copyTo(input.stdin);
    this.#streams.get('resize')?.incoming.on('data', (chunk: Buffer) => {
      const size = parseSize(chunk);
      if (size !== undefined) input?.resize(size);
    });
  }

  async send(channel: 'stdout' | 'stderr', source: AsyncIterable<Buffer>): Promise<void> {
    const stream = this.#streams.get(channel);
    for await (const chunk of source) {
      if (this.signal.aborted) return;
      await stream?.write(chunk);
    }
    stream?.end();
  }

  finish(status: Status): void {
    if (this.signal.aborted) return;
    const error = this.#streams.get('error');
    // In v4 an empty error stream also means success, but upstream sends the Status anyway.
    void error?.write(Buffer.from(encodeStatus(status)));
    for (const stream of this.#streams.values()) {
      stream.end();
      // Unread input would keep the socket paused, and hide the client's close.
      stream.incoming.resume();
    }
    this.#socket.end();
  }
}
