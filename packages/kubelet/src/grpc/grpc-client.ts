import { closeSync, openSync } from 'node:fs';
import { isIPv6, type Socket } from 'node:net';
import { basename, dirname, resolve } from 'node:path';
import type * as Grpc from '@grpc/grpc-js';
import { formatHostPort, messageOf, startTimeout, timeoutSignal, unlessAborted, type HostPort } from '@naru/component';
import { GrpcStatusError, RuntimeError, type RuntimeErrorCode } from '../errors.ts';
import { commonOptions, grpcLibrary } from './grpc-library.ts';
import { methodsOf } from './grpc-service.ts';

/** The gRPC status codes that the kubelet distinguishes. */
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
/** How early a server's timer may fire. */
const TIMER_ERROR_MS = 2;
/** How long `isReachable` waits for a server that accepts the connection but does not answer. */
const CONNECT_MS = 5000;
/** The limit of a Unix socket's path on Linux. */
export const SOCKET_PATH_BYTES_MAX = 107;
/** Details of the statuses that grpc-js generates itself when a response breaks off. */
const brokenResponse =
  /^(?:Connection dropped|Call cancelled|Cancelled on client|Received (?:RST_STREAM|message larger)|Response message parsing|(?:read|write) E[A-Z]+$)/u;
/** Captures the cause of a failed connection, without the timestamp that would keep events from being aggregated. */
const connectionFailure = /^No connection established\. Last error: (?:Error: )?(.*?)(?: \(\d{4}-\S+\))?\. Resolution/u;

/** The number in a grpc-timeout header has at most eight digits. */
const DIGITS_MAX = 99_999_999;
const formatTimeout = (ms: number): string =>
  ms <= DIGITS_MAX ? `${Math.ceil(ms)}m` : `${Math.min(Math.ceil(ms / 60_000), DIGITS_MAX)}M`;

export interface CallOptions {
  /** 0 means no deadline. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

/** The server is at a Unix socket (`path`, without `unix://`), or at an IP address and port. */
type GrpcClientOptions = ({ readonly path: string } | HostPort) & {
  /** The name of a file in `proto/`; `package` is the protobuf package that it declares. */
  readonly proto: string;
  readonly package: string;
  /** The server's name in error messages, such as `container runtime`. */
  readonly peer: string;
  /** Prefix of the User-Agent; grpc-js appends its own name and version. */
  readonly userAgent?: string;
};

/** A plaintext gRPC client. It connects at the first call, and again at the first call after a failure, without backoff. */
export class GrpcClient<Service extends string = string> implements Disposable {
  readonly #options: GrpcClientOptions;
  readonly #sockets = new Set<Socket>();
  #client: Grpc.Client | undefined;
  /** The descriptor of the socket's directory, if the channel connects through it. */
  #directory: number | undefined;
  #connectionCount = 0;

  constructor(options: GrpcClientOptions) {
    this.#options = options;
  }

  /** How many connections were made so far. A change means that the server may have been restarted. */
  get connectionCount(): number {
    return this.#connectionCount;
  }

  /**
   * Rejects with a GrpcStatusError if the server returns an error. Otherwise a failure is a RuntimeError: `deadline-exceeded`
   * after the timeout or an abort, and `unavailable` if the connection fails.
   */
  async call<T>(service: Service, method: string, request: object = {}, options: CallOptions = {}): Promise<T> {
    let answer: T | undefined;
    await this.stream(service, method, request, { ...options, onMessage: (message) => (answer = message as T) });
    if (answer === undefined) throw new RuntimeError('internal', `${method}: empty response`);
    return answer;
  }

  /** Makes a server-streaming call, and resolves when the server ends the stream. Rejects with the same errors as `call`. */
  async stream(
    service: Service,
    name: string,
    request: object,
    options: CallOptions & { readonly onMessage: (message: unknown) => void },
  ): Promise<void> {
    const { package: packageName, proto, peer } = this.#options;
    const method = (await methodsOf({ proto, package: packageName, name: service }))(name);
    if (method === undefined)
      throw new RuntimeError('unimplemented', `${packageName}.${service} has no method ${name}`);
    // Serialized here because grpc-js would report an invalid request as a failure of the call.
    const bytes = method.request.serialize(request);
    const client = this.#connect();
    const { timeoutMs = TIMEOUT_MS, signal, onMessage } = options;
    // The deadline option of grpc-js would also start a timer that counts a stall of this process against the server.
    const headers = new (grpcLibrary().Metadata)();
    if (timeoutMs > 0) headers.set('grpc-timeout', formatTimeout(timeoutMs));
    const startedAt = performance.now();
    const call = client.makeServerStreamRequest(
      method.path,
      () => bytes,
      method.response.deserialize,
      request,
      headers,
    );
    let [hasHeaders, isAborted] = [false, false];
    const abort = (): void => {
      isAborted = true;
      call.cancel();
    };
    const cancelTimeout = timeoutMs === 0 ? undefined : startTimeout(timeoutMs, abort);
    signal?.addEventListener('abort', abort);
    if (signal?.aborted === true) abort();
    call.on('metadata', () => (hasHeaders = true)).on('data', onMessage);
    // Every error is also reported as the status, which can arrive before the last message is read.
    call.on('error', () => undefined);
    const [{ code, details, metadata }] = await Promise.all([
      new Promise<Grpc.StatusObject>((done) => call.on('status', done)),
      new Promise((done) => call.on('end', done)),
    ]);
    cancelTimeout?.();
    signal?.removeEventListener('abort', abort);
    const status: number = code;
    if (status === 0) return;
    const isTrailersOnly = metadata.get('content-type').length > 0;
    // At the deadline the server may fail the call with any status, which says nothing about the operation's outcome.
    const isLate = timeoutMs > 0 && performance.now() - startedAt >= timeoutMs - TIMER_ERROR_MS;
    if (!isLate && (isTrailersOnly || (hasHeaders && !brokenResponse.test(details))))
      throw new GrpcStatusError(status, codes[status] ?? 'internal', details || `${name} failed`);
    if (isAborted || isLate) throw new RuntimeError('deadline-exceeded', `${name}: deadline exceeded`);
    this.#discardFailedChannel();
    const cause = new Error(connectionFailure.exec(details)?.[1] ?? details);
    throw new RuntimeError('unavailable', `${peer} is down: ${name}: ${cause.message}`, { cause });
  }

  /** Whether the HTTP/2 handshake has succeeded, and the connection is still open. */
  get isConnected(): boolean {
    return this.#client?.getChannel().getConnectivityState(false) === grpcLibrary().connectivityState.READY;
  }

  /** Whether the client is connected, or can connect now. Never rejects. */
  async isReachable(): Promise<boolean> {
    const { READY, IDLE, CONNECTING } = grpcLibrary().connectivityState;
    try {
      const channel = this.#connect().getChannel();
      using deadline = timeoutSignal(CONNECT_MS);
      for (;;) {
        const state = channel.getConnectivityState(true);
        if (state !== IDLE && state !== CONNECTING) return state === READY;
        const changed = new Promise((done) => channel.watchConnectivityState(state, Infinity, done));
        await unlessAborted(changed, deadline);
      }
    } catch {
      return false;
    }
  }

  /** Closes the connection. Calls in progress reject with `unavailable`. */
  [Symbol.dispose](): void {
    this.#closeChannel();
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Drops a channel that failed to connect, since it would fail every call until its backoff expires. */
  #discardFailedChannel(): void {
    const state = this.#client?.getChannel().getConnectivityState(false);
    if (state === undefined || state !== grpcLibrary().connectivityState.TRANSIENT_FAILURE) return;
    this.#closeChannel();
  }

  #closeChannel(): void {
    this.#client?.close();
    if (this.#directory !== undefined) closeSync(this.#directory);
    [this.#client, this.#directory] = [undefined, undefined];
  }

  /** A plugin binds its socket below /var/lib/kubelet, so the path in the node's actual root directory can be too long. */
  #shortPath(path: string): string {
    if (Buffer.byteLength(path) <= SOCKET_PATH_BYTES_MAX) return path;
    try {
      this.#directory = openSync(dirname(path), 'r');
    } catch (cause) {
      throw new RuntimeError('unavailable', `${this.#options.peer} is down: ${messageOf(cause)}`, { cause });
    }
    return `/proc/self/fd/${this.#directory}/${basename(path)}`;
  }

  #connect(): Grpc.Client {
    this.#discardFailedChannel();
    if (this.#client !== undefined) return this.#client;
    const grpc = grpcLibrary();
    const options = this.#options;
    const credentials = observeSockets(grpc.credentials.createInsecure(), (socket) => {
      if (this.#client !== client) socket.destroy();
      this.#connectionCount++;
      this.#sockets.add(socket.once('close', () => this.#sockets.delete(socket)));
    });
    const target =
      'path' in options
        ? `unix:${this.#shortPath(resolve(options.path))}`
        : `${isIPv6(options.host) ? 'ipv6' : 'ipv4'}:${formatHostPort(options)}`;
    const client = new grpc.Client(target, credentials, {
      ...commonOptions,
      'grpc.enable_http_proxy': 0,
      // A subchannel from the global pool would carry over the backoff of an earlier channel.
      'grpc.use_local_subchannel_pool': 1,
      'grpc.primary_user_agent': options.userAgent ?? '',
    });
    this.#client = client;
    return client;
  }
}

/**
 * grpc-js only closes connections gracefully, so a hung server would keep a socket open for each probe that timed out.
 * The credentials' connector is the only place where the socket is accessible.
 */
function observeSockets(
  credentials: Grpc.ChannelCredentials,
  onSocket: (socket: Socket) => void,
): Grpc.ChannelCredentials {
  const createConnector = credentials._createSecureConnector.bind(credentials);
  credentials._createSecureConnector = (...args) => ({
    ...createConnector(...args),
    async connect(socket) {
      onSocket(socket);
      return await Promise.resolve({ socket, secure: false });
    },
  });
  return credentials;
}
