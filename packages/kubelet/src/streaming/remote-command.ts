import type { Duplex } from 'node:stream';
import { newInternalError, StatusError, type Status } from '@naru/api';
import { batchWrites, messageOf, type Clock } from '@naru/component';
import type { WebSocket } from 'ws';
import { channelCodecOf, type ChannelCodec } from './channel-codec.ts';
import { InputQueue, type InputBudget } from './input-queue.ts';
import type { ExecProcess, TerminalSize } from '../runtime-service.ts';

/** The first byte of each message is its channel. */
const channels = { stdin: 0, stdout: 1, stderr: 2, error: 3, resize: 4, close: 255 } as const;

/** The WebSocket buffer size above which reading the program's output is paused. */
const UNSENT_BYTES_MAX = 1024 * 1024;

/**
 * The output between two unsolicited pongs. client-go gives up after a minute without a pong, and a slow reader can take longer
 * than that for the buffered output that precedes the answer to its ping.
 */
const OUTPUT_BYTES_PER_PONG = 32 * 1024;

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

interface ChannelConnectionOptions {
  readonly socket: WebSocket;
  /** The connection that carries `socket`. */
  readonly transport: Duplex;
  readonly protocol: string;
  readonly budget: InputBudget;
  readonly clock: Clock;
  readonly stop: AbortSignal;
}

/** An exec or attach connection over WebSocket channels. */
export class ChannelConnection implements RemoteCommandConnection {
  readonly #options: ChannelConnectionOptions;
  readonly #socket: WebSocket;
  readonly #codec: ChannelCodec;
  /** Before v4, the error channel carries only the message of a failure, and nothing on success. */
  readonly #hasStatus: boolean;
  readonly #gone = new AbortController();
  #stdin: InputQueue | undefined;
  #bytesSincePong = 0;
  #onResize: ((size: TerminalSize) => void) | undefined;

  constructor(options: ChannelConnectionOptions) {
    const { socket, protocol, stop } = options;
    this.#options = options;
    this.#socket = socket;
    this.#codec = channelCodecOf(protocol);
    this.#hasStatus = protocol.startsWith('v');
    const leave = (): void => {
      this.#stdin?.[Symbol.dispose]();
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
    if (!streams.stdin) input?.stdin.end();
    else if (input !== undefined) this.#stdin = new InputQueue({ ...this.#options, stdin: input.stdin });
    this.#onResize = (size) => input?.resize(size);
    this.#socket.on('message', (data) => this.#onMessage(data as Buffer));
    this.#socket.resume();
    const first = streams.stdout ? channels.stdout : streams.stderr ? channels.stderr : channels.error;
    this.#socket.send(this.#codec.encode(first, Buffer.alloc(0)));
  }

  async send(channel: 'stdout' | 'stderr', source: AsyncIterable<Buffer>): Promise<void> {
    for await (const chunk of source) {
      if (this.signal.aborted) return;
      batchWrites(this.#options.transport);
      const sent = new Promise<void>((resolve) =>
        this.#socket.send(this.#codec.encode(channels[channel], chunk), () => resolve()),
      );
      this.#bytesSincePong += chunk.length;
      if (this.#bytesSincePong >= OUTPUT_BYTES_PER_PONG) {
        this.#bytesSincePong = 0;
        this.#socket.pong();
      }
      if (this.#socket.bufferedAmount > UNSENT_BYTES_MAX) await sent;
    }
  }

  finish(status: Status): void {
    if (this.signal.aborted) return;
    this.#stdin?.[Symbol.dispose]();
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
        this.#stdin?.write(payload);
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
