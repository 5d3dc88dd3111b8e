import { request } from 'node:http';
import { Duplex, PassThrough, Writable } from 'node:stream';
import { drained } from '../../streaming/drained.ts';
import { RuntimeError } from '../../errors.ts';
import { openSpdySession } from '../../streaming/spdy-remote-command.ts';
import type { SpdySession, SpdyStream } from '../../streaming/spdy-session.ts';
import type { Attachment, ExecProcess, TerminalSize } from '../../runtime-service.ts';

const UPGRADE_TIMEOUT_MS = 30_000;
/** The exit code reported when the runtime's status contains none, as upstream. */
const UNKNOWN_EXIT_CODE = 1;

/** A SPDY connection to a container runtime's streaming server, upgraded from HTTP. */
class StreamConnection {
  readonly socket: Duplex;
  readonly #session: SpdySession;

  private constructor(socket: Duplex, head: Buffer) {
    this.socket = socket;
    this.#session = openSpdySession(socket, {
      head,
      stop: new AbortController().signal,
      // The server is not expected to open streams.
      onStream: (stream) => stream.end(),
    });
  }

  /** Rejects with a RuntimeError. */
  static async open(url: string, protocol: string): Promise<StreamConnection> {
    const asked = request(url, {
      method: 'POST',
      headers: { Connection: 'Upgrade', Upgrade: 'SPDY/3.1', 'X-Stream-Protocol-Version': protocol },
      timeout: UPGRADE_TIMEOUT_MS,
    });
    const { promise, resolve, reject } = Promise.withResolvers<StreamConnection>();
    const fail = (why: string, cause?: unknown): void => reject(new RuntimeError('internal', why, { cause }));
    asked.once('upgrade', (_response, socket, head) => {
      socket.setTimeout(0);
      resolve(new StreamConnection(socket, head));
    });
    asked.once('response', (response) => {
      response.resume();
      fail(`the container runtime rejected the streaming request: HTTP ${response.statusCode}`);
    });
    asked.once('timeout', () => asked.destroy(new Error('timed out')));
    asked.once('error', (error) =>
      fail(`failed to connect to the runtime's streaming server: ${error.message}`, error),
    );
    asked.end();
    return await promise;
  }

  async stream(headers: Readonly<Record<string, string>>): Promise<SpdyStream> {
    return await this.#session.open(new Map(Object.entries(headers)));
  }
}

/** Wraps a SPDY stream as a Readable. A slow reader applies backpressure to the whole connection. */
function readable(stream: SpdyStream): PassThrough {
  const output = new PassThrough();
  stream.onData = (chunk) => {
    if (output.destroyed || output.write(chunk)) return undefined;
    return drained(output);
  };
  stream.onEnd = () => output.end();
  stream.onReset = () => output.end();
  return output;
}

function writable(stream: SpdyStream): Writable {
  return new Writable({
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
  });
}

/** Extracts the exit code from a v4.channel.k8s.io Status. An empty message means success. */
function exitCodeOf(text: string): number {
  if (text === '') return 0;
  try {
    const status = JSON.parse(text) as {
      readonly status?: string;
      readonly details?: { readonly causes?: readonly { readonly reason?: string; readonly message?: string }[] };
    };
    if (status.status === 'Success') return 0;
    const code = status.details?.causes?.find(({ reason }) => reason === 'ExitCode')?.message;
    return code === undefined ? UNKNOWN_EXIT_CODE : Number(code);
  } catch {
    return UNKNOWN_EXIT_CODE;
  }
}

interface CommandStreams {
  readonly stdin: boolean;
  readonly tty: boolean;
}

interface OpenedCommand {
  readonly connection: StreamConnection;
  readonly stdin: Writable | undefined;
  readonly stdout: PassThrough;
  readonly stderr: PassThrough;
  /** The content of the error stream, once it has ended. */
  readonly status: Promise<string>;
  resize(size: TerminalSize): void;
}

async function openCommand(url: string, { stdin, tty }: CommandStreams): Promise<OpenedCommand> {
  const connection = await StreamConnection.open(url, 'v4.channel.k8s.io');
  const error = await connection.stream({ streamtype: 'error' });
  const input = stdin ? await connection.stream({ streamtype: 'stdin' }) : undefined;
  const stdout = readable(await connection.stream({ streamtype: 'stdout' }));
  const stderr = tty ? new PassThrough().end() : readable(await connection.stream({ streamtype: 'stderr' }));
  const resize = tty ? await connection.stream({ streamtype: 'resize' }) : undefined;
  const said: Buffer[] = [];
  const status = new Promise<string>((resolve) => {
    error.onData = (chunk) => void said.push(chunk);
    const done = (): void => resolve(Buffer.concat(said).toString());
    error.onEnd = done;
    error.onReset = done;
  });
  return {
    connection,
    stdin: input === undefined ? undefined : writable(input),
    stdout,
    stderr,
    status,
    resize: ({ width, height }) => void resize?.write(Buffer.from(JSON.stringify({ Width: width, Height: height }))),
  };
}

/** Connects to the streaming URL from CRI's Exec. Rejects with a RuntimeError. */
export async function execByUrl(url: string, streams: { readonly tty: boolean }): Promise<ExecProcess> {
  const { connection, stdin, stdout, stderr, status, resize } = await openCommand(url, { ...streams, stdin: true });
  return {
    stdin: stdin ?? new PassThrough(),
    stdout,
    stderr,
    resize,
    exited: status.then((text) => {
      connection.socket.end();
      return exitCodeOf(text);
    }),
    kill: () => void connection.socket.destroy(),
  };
}

/** Connects to the streaming URL from CRI's Attach. Rejects with a RuntimeError. */
export async function attachByUrl(url: string, streams: CommandStreams): Promise<Attachment> {
  const { connection, stdin, stdout, stderr, status, resize } = await openCommand(url, streams);
  void status.then(() => connection.socket.end());
  return {
    stdin,
    resize,
    async *output(stream, signal) {
      const leave = (): void => void connection.socket.destroy();
      signal.addEventListener('abort', leave, { once: true });
      try {
        yield* (stream === 'stdout' ? stdout : stderr) as AsyncIterable<Buffer>;
      } finally {
        signal.removeEventListener('abort', leave);
      }
    },
  };
}

/**
 * Connects to the streaming URL from CRI's PortForward. A message on the error stream destroys the connection with that error.
 */
export async function forwardByUrl(url: string, port: number): Promise<Duplex> {
  const connection = await StreamConnection.open(url, 'portforward.k8s.io');
  const headers = { port: String(port), requestid: '0' };
  const error = await connection.stream({ ...headers, streamtype: 'error' });
  error.end();
  const data = await connection.stream({ ...headers, streamtype: 'data' });
  const duplex = Duplex.from({ readable: readable(data), writable: writable(data) });
  error.onData = (chunk) => void duplex.destroy(new Error(chunk.toString()));
  duplex.once('close', () => connection.socket.end());
  return duplex;
}
