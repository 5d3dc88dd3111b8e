import { createConnection } from 'node:net';
import { connect, constants, type ClientHttp2Session, type IncomingHttpHeaders } from 'node:http2';
import { fileURLToPath } from 'node:url';
import type * as Protobuf from 'protobufjs';
import { GrpcStatusError, RuntimeError, type RuntimeErrorCode } from '../errors.ts';

/** gRPC's codes that the kubelet tells apart. */
const codes: Readonly<Record<number, RuntimeErrorCode>> = {
  3: 'invalid-argument',
  4: 'deadline-exceeded',
  5: 'not-found',
  9: 'failed-precondition',
  12: 'unimplemented',
  14: 'unavailable',
};
/** Upstream's runtime-request-timeout. */
const TIMEOUT_MS = 120_000;
/** Of one message; upstream's maxMsgSize. */
const MESSAGE_BYTES_MAX = 16 * 1024 * 1024;
/** A gRPC message: whether it is compressed (1 byte), its length (4), itself. */
export const PREFIX_BYTES = 5;

/** A message as it is sent, which is never compressed. */
export function frame(bytes: Uint8Array): Buffer {
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUInt32BE(bytes.length, 1);
  return Buffer.concat([prefix, bytes]);
}

export interface CallOptions {
  /** 0 waits for ever. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

interface GrpcClientOptions {
  /** Of the socket, without `unix://`. */
  readonly path: string;
  /** A file in `proto/`, and the package in it. */
  readonly proto: string;
  readonly package: string;
  /** Who answers, for errors: `container runtime`. */
  readonly peer: string;
}

/**
 * gRPC over a unix socket, which is opened at the first call and again after it was lost. Messages are plain objects with the names
 * of the protocol in lowerCamelCase; 64-bit integers are numbers, enums their names, bytes Buffers.
 */
export class GrpcClient<Service extends string = string> implements Disposable {
  readonly #options: GrpcClientOptions;
  #session: ClientHttp2Session | undefined;

  constructor(options: GrpcClientOptions) {
    this.#options = options;
  }

  /** Rejects with a RuntimeError; `unavailable` when nobody answers at the socket. */
  async call<T>(service: Service, method: string, request: object = {}, options: CallOptions = {}): Promise<T> {
    let answer: T | undefined;
    await this.stream(service, method, request, { ...options, onMessage: (message) => (answer = message as T) });
    if (answer === undefined) throw new RuntimeError('internal', `${method}: empty response`);
    return answer;
  }

  /** Resolves when the server ends the stream. Rejects as `call`. */
  async stream(
    service: Service,
    method: string,
    request: object,
    options: CallOptions & { readonly onMessage: (message: unknown) => void },
  ): Promise<void> {
    const { package: name, proto } = this.#options;
    const types = await typesOf(proto);
    const definition = types.lookupService(`${name}.${service}`).methods[method];
    if (definition === undefined) throw new RuntimeError('unimplemented', `${name}.${service} has no method ${method}`);
    const body = types.lookupType(`${name}.${definition.requestType}`);
    const answers = types.lookupType(`${name}.${definition.responseType}`);
    const { timeoutMs = TIMEOUT_MS } = options;
    const signals = [options.signal, timeoutMs === 0 ? undefined : AbortSignal.timeout(timeoutMs)];
    await this.#exchange(
      { path: `/${name}.${service}/${method}`, bytes: body.encode(body.fromObject(request)).finish() },
      AbortSignal.any(signals.filter((each) => each !== undefined)),
      (bytes) =>
        options.onMessage(answers.toObject(answers.decode(bytes), { longs: Number, enums: String, defaults: true })),
    );
  }

  [Symbol.dispose](): void {
    this.#session?.destroy();
  }

  #connect(): ClientHttp2Session {
    if (this.#session !== undefined && !this.#session.closed && !this.#session.destroyed) return this.#session;
    const session = connect('http://localhost', { createConnection: () => createConnection(this.#options.path) });
    // Each call hears of it by its own stream.
    session.on('error', () => session.destroy());
    session.on('goaway', () => session.close());
    this.#session = session;
    return session;
  }

  async #exchange(
    request: { readonly path: string; readonly bytes: Uint8Array },
    signal: AbortSignal,
    onMessage: (bytes: Buffer) => void,
  ): Promise<void> {
    const { path, bytes } = request;
    const stream = this.#connect().request({
      [constants.HTTP2_HEADER_METHOD]: 'POST',
      [constants.HTTP2_HEADER_PATH]: path,
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    const outcome = new GrpcOutcome();
    const abort = (): void => stream.close(constants.NGHTTP2_CANCEL);
    signal.addEventListener('abort', abort, { once: true });
    if (signal.aborted) abort();
    let failure: unknown;
    stream.on('error', (error) => (failure = error));
    stream.on('response', (headers) => outcome.read(headers));
    stream.on('trailers', (headers) => outcome.read(headers));
    const closed = new Promise<void>((resolve) => stream.once('close', resolve));
    stream.end(frame(bytes));
    let rest: Buffer = Buffer.alloc(0);
    stream.on('data', (chunk: Buffer) => {
      rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
      while (rest.length >= PREFIX_BYTES) {
        const end = PREFIX_BYTES + rest.readUInt32BE(1);
        if (end > MESSAGE_BYTES_MAX) {
          failure = new Error(`message of ${end} bytes exceeds the limit of ${MESSAGE_BYTES_MAX}`);
          abort();
          return;
        }
        if (rest.length < end) break;
        onMessage(rest.subarray(PREFIX_BYTES, end));
        rest = rest.subarray(end);
      }
    });
    await closed;
    signal.removeEventListener('abort', abort);
    if (outcome.status === 0) return;
    const name = path.slice(path.lastIndexOf('/') + 1);
    if (outcome.status !== undefined)
      throw new GrpcStatusError(
        outcome.status,
        codes[outcome.status] ?? 'internal',
        outcome.message || `${name} failed`,
      );
    if (signal.aborted) throw new RuntimeError('deadline-exceeded', `${name}: deadline exceeded`, { cause: failure });
    const why = failure instanceof Error ? failure.message : 'the connection was lost';
    throw new RuntimeError('unavailable', `${this.#options.peer} is down: ${name}: ${why}`, { cause: failure });
  }
}

/** How a call ended: in its trailers, or in its headers when there was nothing else. */
class GrpcOutcome {
  status: number | undefined;
  message = '';

  read(headers: IncomingHttpHeaders): void {
    const status = headers['grpc-status'];
    if (status === undefined) return;
    this.status = Number(status);
    this.message = decode(String(headers['grpc-message'] ?? ''));
  }
}

function decode(message: string): string {
  try {
    return decodeURIComponent(message);
  } catch {
    return message;
  }
}

const types = new Map<string, Promise<Protobuf.Root>>();

/** Protobuf's library is loaded here, so that who never needs it does not pay for it. */
export async function typesOf(proto: string): Promise<Protobuf.Root> {
  const load = async (): Promise<Protobuf.Root> => {
    const { default: protobuf } = await import('protobufjs');
    const root = new protobuf.Root();
    await root.load(fileURLToPath(import.meta.resolve(`#kubelet/proto/${proto}`)), { keepCase: false });
    root.resolveAll();
    return root;
  };
  const loaded = types.get(proto) ?? load();
  types.set(proto, loaded);
  return await loaded;
}
