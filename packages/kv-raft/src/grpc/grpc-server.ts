import type { Socket } from 'node:net';
import type { Clock, Logger } from '@naru/component';
import { encodeHeaders, Http2Connection, type Http2Stream } from '@naru/component/http2';
import { EtcdError } from '@naru/etcd';
import type { CredentialsOf } from '../server/auth-guard.ts';
import type { LeaderMonitor } from '../server/leader-monitor.ts';
import type { RpcMetrics } from '../server/rpc-metrics.ts';
import { GrpcCall } from './grpc-call.ts';
import { Messages } from './messages.ts';
import { createMethods, type GrpcServices, type Method } from './methods.ts';

/** How far a gRPC message may exceed `--max-request-bytes`, as in etcd. */
const MESSAGE_OVERHEAD_BYTES = 512 * 1024;
/** Maximum concurrent calls per connection, including canceled calls whose handlers are still running. */
const STREAMS_MAX = 10_000;
const limits = { streamWindowBytes: 1 << 20, connectionWindowBytes: 16 << 20, headerBytesMax: 64 << 10 };
const DRAIN_TIMEOUT_MS = 1500;

const unsupportedMediaType = encodeHeaders([[':status', '415']]);

/** Inherits nothing, like the result of `Object.create(null)`, but V8 does not turn its heirs into slow dictionaries. */
const noHeaders = Object.create(null) as object;

function headersOf({ fields }: Http2Stream): Readonly<Record<string, string>> {
  const headers = Object.create(noHeaders) as Record<string, string>;
  for (const [name, value] of fields) {
    const earlier = headers[name];
    headers[name] = earlier === undefined ? value : `${earlier}, ${value}`;
  }
  return headers;
}

export interface GrpcServerOptions extends GrpcServices {
  readonly requestBytesMax: number;
  readonly leaderMonitor: LeaderMonitor;
  readonly rpcs: RpcMetrics;
  readonly credentialsOf: CredentialsOf;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Serves gRPC on connections that were accepted elsewhere. */
export class GrpcServer implements AsyncDisposable {
  readonly #options: GrpcServerOptions;
  readonly #connections = new Set<Http2Connection>();
  readonly #streamingCalls = new Set<GrpcCall>();
  #methods: Promise<ReadonlyMap<string, Method>> | undefined;
  #allClosed = (): void => undefined;
  #stopped = false;

  constructor(options: GrpcServerOptions) {
    this.#options = options;
  }

  /** Takes over a connection that starts with the HTTP/2 preface. */
  accept(socket: Socket): void {
    if (this.#stopped) {
      socket.destroy();
      return;
    }
    this.#options.backlogLimit.trackSocket(socket);
    let running = 0;
    const connection = new Http2Connection(socket, {
      ...limits,
      streamsMax: STREAMS_MAX,
      onStream: (stream) => {
        if (running >= STREAMS_MAX) {
          stream.reset('REFUSED_STREAM');
          return;
        }
        running++;
        void this.#serve(stream, socket).finally(() => running--);
      },
      onClosed: (error) => {
        if (error !== undefined) this.#options.logger.debug({ err: error }, 'http2 connection failed');
        this.#connections.delete(connection);
        if (this.#connections.size === 0) this.#allClosed();
      },
    });
    this.#connections.add(connection);
  }

  /** Shuts down gracefully: refuses new calls, cancels streams, and gives in-flight calls DRAIN_TIMEOUT_MS to finish. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopped = true;
    if (this.#connections.size === 0) return;
    const closed = new Promise<void>((resolve) => (this.#allClosed = resolve));
    for (const connection of this.#connections) connection.close();
    for (const call of this.#streamingCalls) call.fail(new EtcdError('stopped'));
    const force = setTimeout(() => {
      for (const connection of this.#connections) connection.destroy();
    }, DRAIN_TIMEOUT_MS);
    await closed;
    clearTimeout(force);
  }

  /** Routes a stream to its gRPC method and sends the final status. Never rejects. */
  async #serve(stream: Http2Stream, socket: Socket): Promise<void> {
    const headers = headersOf(stream);
    const path = headers[':path'] ?? '';
    const { requestBytesMax, clock, logger, rpcs } = this.#options;
    if (headers[':method'] !== 'POST' || headers['content-type']?.startsWith('application/grpc') !== true) {
      stream.sendHeaders(unsupportedMediaType, { endStream: true });
      return;
    }
    const credentials = this.#options.credentialsOf({ headers, socket });
    const bytesMax = requestBytesMax + MESSAGE_OVERHEAD_BYTES;
    const call = new GrpcCall(stream, {
      bytesMax,
      clock,
      logger,
      path,
      credentials,
      rpcs,
      streamingCalls: this.#streamingCalls,
    });
    try {
      call.startDeadline(headers['grpc-timeout']);
      this.#methods ??= Messages.load().then((messages) => createMethods(messages, this.#options));
      const method = (await this.#methods).get(path);
      if (method === undefined)
        throw new EtcdError('unknown', { message: `unknown method ${path}`, grpcCode: 'Unimplemented' });
      call.measure();
      if (headers['hasleader'] === 'true') {
        const { leaderMonitor } = this.#options;
        if (!leaderMonitor.hasLeader) throw new EtcdError('noLeader');
        call.onClosed(leaderMonitor.add(() => call.fail(new EtcdError('noLeader'))));
      }
      await method(call);
      call.finish();
    } catch (error) {
      call.fail(error);
    }
  }
}
