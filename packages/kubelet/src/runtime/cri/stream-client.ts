import { addAbortListener, once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { Duplex, PassThrough, Writable, type Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { StatusError, type Status } from '@naru/api';
import { messageOf } from '@naru/component';
import { RuntimeError } from '../../errors.ts';
import { portForwardProtocol } from '../../streaming/port-forward.ts';
import { openSpdySession } from '../../streaming/spdy-remote-command.ts';
import type { SpdySession, SpdyStream } from '../../streaming/spdy-session.ts';
import type { Attachment, ExecProcess, TerminalSize } from '../../runtime-service.ts';

const UPGRADE_TIMEOUT_MS = 30_000;

/**
 * Completes a streaming URL. cri-dockerd's have no scheme, and name the address that its server listens on, which may be empty or
 * unspecified: `//[::]:PORT/cri/exec/TOKEN`. Go's HTTP client, which upstream uses, takes both to mean the local host.
 * @throws RuntimeError
 */
function streamUrl(given: string): URL {
  const url = URL.parse(given.replace(/^\/\//u, 'http://').replace(/^(?<scheme>https?:\/\/):/u, '$<scheme>0.0.0.0:'));
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:')
    throw new RuntimeError(
      'internal',
      `the container runtime returned an invalid streaming URL: ${JSON.stringify(given)}`,
    );
  if (url.hostname === '[::]' || url.hostname === '0.0.0.0') url.hostname = '127.0.0.1';
  return url;
}

/** Connects to a streaming URL, and upgrades the connection to SPDY. Rejects with a RuntimeError. */
export async function upgradeByUrl(given: string, protocol: string): Promise<Duplex> {
  const url = streamUrl(given);
  const asked = (url.protocol === 'https:' ? https : http).request(url, {
    method: 'POST',
    headers: { Connection: 'Upgrade', Upgrade: 'SPDY/3.1', 'X-Stream-Protocol-Version': protocol },
    timeout: UPGRADE_TIMEOUT_MS,
  });
  const { promise, resolve, reject } = Promise.withResolvers<Duplex>();
  const fail = (why: string, cause?: unknown): void => reject(new RuntimeError('internal', why, { cause }));
  asked.once('upgrade', (_response, socket, head) => {
    socket.setTimeout(0);
    if (head.length > 0) socket.unshift(head);
    resolve(socket);
  });
  asked.once('response', (response) => {
    response.resume();
    fail(`the container runtime rejected the streaming request: HTTP ${response.statusCode}`);
  });
  asked.once('timeout', () => asked.destroy(new Error('timed out')));
  asked.once('error', (error) => fail(`failed to connect to the runtime's streaming server: ${error.message}`, error));
  asked.end();
  return await promise;
}

/** A SPDY connection to a container runtime's streaming server, upgraded from HTTP. */
class StreamConnection {
  readonly socket: Duplex;
  readonly #session: SpdySession;

  private constructor(socket: Duplex) {
    this.socket = socket;
    this.#session = openSpdySession(socket, {
      stop: new AbortController().signal,
      // The server is not expected to open streams.
      onStream: (stream) => {
        stream.incoming.resume();
        stream.end();
      },
    });
  }

  /** Rejects with a RuntimeError. */
  static async open(given: string, protocol: string): Promise<StreamConnection> {
    return new StreamConnection(await upgradeByUrl(given, protocol));
  }

  /** Rejects with a RuntimeError. */
  async stream(headers: Readonly<Record<string, string>>): Promise<SpdyStream> {
    try {
      return await this.#session.open(new Map(Object.entries(headers)));
    } catch (error) {
      this.socket.destroy();
      throw new RuntimeError('internal', `failed to open a stream to the container runtime: ${messageOf(error)}`, {
        cause: error,
      });
    }
  }
}

function writeMethods(stream: SpdyStream): {
  write(chunk: Buffer, encoding: string, done: () => void): void;
  final(done: () => void): void;
} {
  return {
    write(chunk: Buffer, _encoding, done) {
      void (async () => {
        await stream.write(chunk);
        done();
      })();
    },
    final(done) {
      stream.end();
      done();
    },
  };
}

/**
 * Reads the exit code from the error stream of v4.channel.k8s.io. Rejects with a StatusError if the runtime reports a failure
 * without an exit code, such as a missing program, and with a RuntimeError if it reports nothing valid.
 */
async function readExitCode(error: SpdyStream): Promise<number> {
  const message = await text(error.incoming);
  if (message === '') {
    if (error.isHalfClosed) return 0;
    throw new RuntimeError('unavailable', 'the container runtime closed the connection without an exit status');
  }
  const status = parseStatus(message);
  if (status.status === 'Success') return 0;
  const code = status.details?.causes?.find(({ reason }) => reason === 'ExitCode')?.message ?? '';
  if (!/^\d+$/u.test(code)) throw new StatusError(status);
  return Number(code);
}

/** @throws RuntimeError with the message itself if it is not a Status */
function parseStatus(message: string): Status {
  try {
    const status = JSON.parse(message) as Status;
    if (status.status === 'Success' || status.status === 'Failure') return status;
  } catch {
    // Reported below.
  }
  throw new RuntimeError('internal', message);
}

interface CommandStreams {
  readonly stdin: boolean;
  readonly tty: boolean;
}

interface OpenedCommand {
  readonly connection: StreamConnection;
  readonly stdin: Writable | undefined;
  readonly stdout: Readable;
  readonly stderr: Readable;
  readonly exited: Promise<number>;
  resize(size: TerminalSize): void;
}

async function openCommand(url: string, { stdin, tty }: CommandStreams): Promise<OpenedCommand> {
  const connection = await StreamConnection.open(url, 'v4.channel.k8s.io');
  const error = await connection.stream({ streamtype: 'error' });
  const input = stdin ? await connection.stream({ streamtype: 'stdin' }) : undefined;
  const stdout = await connection.stream({ streamtype: 'stdout' });
  const stderr = tty ? undefined : await connection.stream({ streamtype: 'stderr' });
  const resize = tty ? await connection.stream({ streamtype: 'resize' }) : undefined;
  const exited = readExitCode(error);
  const close = (): void => void connection.socket.end();
  exited.then(close, close);
  return {
    connection,
    stdin: input === undefined ? undefined : new Writable(writeMethods(input)),
    stdout: stdout.incoming,
    stderr: stderr?.incoming ?? new PassThrough().end(),
    exited,
    resize: ({ width, height }) => void resize?.write(Buffer.from(JSON.stringify({ Width: width, Height: height }))),
  };
}

/** Connects to the streaming URL from CRI's Exec. Rejects with a RuntimeError. */
export async function execByUrl(url: string, streams: CommandStreams): Promise<ExecProcess> {
  const { connection, stdin = new PassThrough().resume(), ...command } = await openCommand(url, streams);
  return { ...command, stdin, kill: () => void connection.socket.destroy() };
}

/** Connects to the streaming URL from CRI's Attach. Rejects with a RuntimeError. */
export async function attachByUrl(url: string, streams: CommandStreams): Promise<Attachment> {
  const { connection, stdin, stdout, stderr, exited, resize } = await openCommand(url, streams);
  return {
    stdin,
    resize,
    async *output(stream, signal) {
      const leave = (): void => void connection.socket.destroy();
      using _listener = addAbortListener(signal, leave);
      yield* (stream === 'stdout' ? stdout : stderr) as AsyncIterable<Buffer>;
      await exited.catch((error: unknown) => {
        if (!signal.aborted) throw error;
      });
    },
  };
}

/**
 * Connects to the streaming URL from CRI's PortForward. A message on the error stream destroys the connection with that error.
 */
export async function forwardByUrl(url: string, port: number): Promise<Duplex> {
  const connection = await StreamConnection.open(url, portForwardProtocol);
  const headers = { port: String(port), requestid: '0' };
  const error = await connection.stream({ ...headers, streamtype: 'error' });
  error.end();
  const data = await connection.stream({ ...headers, streamtype: 'data' });
  const duplex = new Duplex({
    ...writeMethods(data),
    read: () => void data.incoming.resume(),
    destroy(reason, done) {
      connection.socket.destroy();
      done(reason);
    },
  });
  data.incoming.on('data', (chunk: Buffer) => {
    if (!duplex.push(chunk)) data.incoming.pause();
  });
  // containerd ends the data stream before it reports an error, so the end is passed on only after both streams have ended.
  void Promise.all([text(error.incoming), once(data.incoming, 'end')]).then(([message]) => {
    connection.socket.destroy();
    if (message === '') duplex.push(null);
    else duplex.destroy(new Error(message));
  });
  return duplex;
}
