import type { Writable } from 'node:stream';
import { newInternalError, StatusError, type Status } from '@naru/api';
import { messageOf } from '@naru/component';
import type { WebSocket } from 'ws';
import { channelCodecOf, type ChannelCodec } from './channel-codec.ts';
import { drained } from './drained.ts';
import type { ExecProcess, TerminalSize } from '../runtime-service.ts';

/** The first byte of each message is its channel. */
const channels = { stdin: 0, stdout: 1, stderr: 2, error: 3, resize: 4, close: 255 } as const;

/** The WebSocket buffer size above which reading the program's output is paused. */
const UNSENT_BYTES_MAX = 1024 * 1024;

export interface RemoteCommandStreams {
  readonly stdin: boolean;
  readonly stdout: boolean;
  readonly stderr: boolean;
  readonly tty: boolean;
}

/** The client connection of one exec or attach session, over WebSocket or SPDY. */
export interface RemoteCommandConnection {
  /** Aborts when the client disconnects. */
  readonly signal: AbortSignal;
  /**
   * Signals to the client that the session is ready, and forwards its input to `input`. If that is undefined, input is discarded.
   */
  open(input: RemoteCommandInput | undefined, streams: RemoteCommandStreams): void;
  /** Sends all of `source` to the client, with backpressure. */
  send(channel: 'stdout' | 'stderr', source: AsyncIterable<Buffer>): Promise<void>;
  /** Sends the final status and closes the connection. */
  finish(status: Status): void;
}

/** The destination of a client's stdin and resize messages. */
export type RemoteCommandInput = Pick<ExecProcess, 'stdin' | 'resize'>;

/** An exec or attach connection over WebSocket channels. */
export class ChannelConnection implements RemoteCommandConnection {
  readonly #socket: WebSocket;
  readonly #codec: ChannelCodec;
  /** Before v4, the error channel carries only the message of a failure, and nothing on success. */
  readonly #hasStatus: boolean;
  readonly #gone = new AbortController();
  #stdin: Writable | undefined;
  #onResize: ((size: TerminalSize) => void) | undefined;

  constructor(options: { readonly socket: WebSocket; readonly protocol: string; readonly stop: AbortSignal }) {
    const { socket, protocol, stop } = options;
    this.#socket = socket;
    this.#codec = channelCodecOf(protocol);
    this.#hasStatus = protocol.startsWith('v');
    const leave = (): void => {
      this.#gone.abort();
      socket.terminate();
    };
    socket.on('error', leave);
    socket.once('close', leave);
    stop.addEventListener('abort', leave, { once: true });
    socket.once('close', () => stop.removeEventListener('abort', leave));
    // Pause until `open` adds the message listener, so that no input is lost.
    socket.pause();
  }

  get signal(): AbortSignal {
    return this.#gone.signal;
  }

  open(input: RemoteCommandInput | undefined, streams: RemoteCommandStreams): void {
    this.#stdin = streams.stdin ? input?.stdin : undefined;
    if (!streams.stdin) input?.stdin.end();
    this.#onResize = (size) => input?.resize(size);
    this.#socket.on('message', (data) => this.#onMessage(data as Buffer));
    this.#socket.resume();
    const first = streams.stdout ? channels.stdout : streams.stderr ? channels.stderr : channels.error;
    this.#socket.send(this.#codec.encode(first, Buffer.alloc(0)));
  }

  async send(channel: 'stdout' | 'stderr', source: AsyncIterable<Buffer>): Promise<void> {
    for await (const chunk of source) {
      if (this.signal.aborted) return;
      const sent = new Promise<void>((resolve) =>
        this.#socket.send(this.#codec.encode(channels[channel], chunk), () => resolve()),
      );
      if (this.#socket.bufferedAmount > UNSENT_BYTES_MAX) await sent;
    }
  }

  finish(status: Status): void {
    if (this.signal.aborted) return;
    // Resume reading, so that the client's close frame is received.
    this.#socket.resume();
    const text = this.#hasStatus ? encodeStatus(status) : (status.message ?? '');
    if (text !== '') this.#socket.send(this.#codec.encode(channels.error, Buffer.from(text)));
    this.#socket.close(1000);
  }

  #onMessage(data: Buffer): void {
    const { channel, payload } = this.#codec.decode(data);
    switch (channel) {
      case channels.stdin:
        this.#write(payload);
        return;
      case channels.resize:
        this.#resize(payload);
        return;
      case channels.close:
        // In v5, the client closes a channel with this message.
        if (payload[0] === channels.stdin) this.#stdin?.end();
        return;
      default:
      // Messages on other channels are ignored.
    }
  }

  #write(payload: Buffer): void {
    const stdin = this.#stdin;
    if (stdin === undefined || stdin.writableEnded || stdin.destroyed || payload.length === 0) return;
    if (stdin.write(payload)) return;
    this.#socket.pause();
    const resume = (): void => this.#socket.resume();
    void drained(stdin).then(resume);
  }

  #resize(payload: Buffer): void {
    const size = parseSize(payload);
    if (size !== undefined) this.#onResize?.(size);
  }
}

/** Parses a resize message; undefined if it is invalid. Go ignores the case of its names, and clients differ in it. */
export function parseSize(payload: Buffer): TerminalSize | undefined {
  try {
    const { width, height } = JSON.parse(payload.toString().toLowerCase()) as { width?: unknown; height?: unknown };
    const isSize = (value: unknown): value is number => Number.isInteger(value) && Number(value) > 0;
    return isSize(width) && isSize(height) ? { width, height } : undefined;
  } catch {
    return undefined;
  }
}

/** The bytes of the error channel. Some clients match them as text, so they have upstream's fields and escapes. */
export function encodeStatus({ status, message, reason, details, code }: Status): string {
  const json = JSON.stringify({ metadata: {}, status, message, reason, details, code });
  return json.replaceAll(/[<>&]/gu, (each) => `\\u00${each.charCodeAt(0).toString(16)}`);
}

export const successStatus: Status = { kind: 'Status', apiVersion: 'v1', metadata: {}, status: 'Success' };

/** The Status that reports an exit code other than 0. */
export function exitStatus(exitCode: number, description: string): Status {
  return {
    ...successStatus,
    status: 'Failure',
    message: `command terminated with non-zero exit code: ${description}`,
    reason: 'NonZeroExitCode',
    details: { causes: [{ reason: 'ExitCode', message: String(exitCode) }] },
  };
}

/** The Status that reports a failed session. A container runtime's own Status is passed on unchanged. */
export function failureStatus(what: string, error: unknown): Status {
  if (error instanceof StatusError) return error.status;
  return newInternalError(`${what}: ${messageOf(error)}`).status;
}
