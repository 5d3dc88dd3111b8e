// The proxy with fixed routes instead of an API server, and backends and clients that can send any bytes.
import { once } from 'node:events';
import { connect as connectHttp2, type ClientHttp2Session, type OutgoingHttpHeaders } from 'node:http2';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { DynamicTls, systemClock, type Clock } from '@naru/component';
import { selfSignedCertificate } from '@naru/testkit';
import { pino } from 'pino';
import { Registry } from 'prom-client';
import { IngressMetrics } from '../src/metrics.ts';
import { normalizeHost, normalizePath } from '../src/plan/model/normal-url.ts';
import type { BackendProtocol, Route } from '../src/plan/model/route.ts';
import type { Endpoints } from '../src/plan/request/endpoints.ts';
import { RequestLimiter } from '../src/plan/request/request-limiter.ts';
import { ConnectionLimit } from '../src/proxy/connection-limit.ts';
import { EndpointPools, type EndpointPoolsOptions } from '../src/proxy/endpoint-pools.ts';
import { IngressProxy } from '../src/proxy/ingress-proxy.ts';
import { openListener } from '../src/proxy/listener.ts';
import type { Routing } from '../src/proxy/routing.ts';

export interface TestRoute extends Pick<Route, 'filters' | 'transport'> {
  readonly protocol?: BackendProtocol;
  /** Defaults to a new name. */
  readonly host?: string;
  /** The path prefix to match. */
  readonly prefix?: string;
  /** The host name or address of the endpoints. */
  readonly backendHost?: string;
}

interface TestProxyOptions extends Partial<EndpointPoolsOptions> {
  readonly clock?: Clock;
  readonly idleTimeoutMs?: number;
  readonly maxConnections?: number;
}

export class TestProxy implements AsyncDisposable {
  port = 0;
  tlsPort = 0;
  hasSynced = true;
  readonly logs: Record<string, unknown>[] = [];
  readonly #routes = new Map<
    string,
    { readonly route: Route; readonly prefix: string; readonly endpoints: Endpoints }
  >();
  readonly #listeners = new AsyncDisposableStack();
  readonly #cleanup = new AsyncDisposableStack();
  #pools: EndpointPools | undefined;

  static async start({ idleTimeoutMs, maxConnections = 0, ...options }: TestProxyOptions = {}): Promise<TestProxy> {
    const self = new TestProxy();
    const { clock = systemClock } = options;
    const logger = pino({}, { write: (line) => self.logs.push(JSON.parse(line) as Record<string, unknown>) });
    const routing: Routing = {
      get hasSynced() {
        return self.hasSynced;
      },
      match: ({ host, path }) => {
        const found = self.#routes.get(normalizeHost(host));
        return normalizePath(path).startsWith(found?.prefix ?? '') ? found?.route : undefined;
      },
      endpoints: ({ service }) => self.#routes.get(service)?.endpoints,
    };
    const pools = (self.#pools = new EndpointPools({ timeoutMs: 60_000, ...options, clock }));
    const metrics = new IngressMetrics(new Registry());
    const proxy = new IngressProxy({
      routing,
      pools,
      limiter: new RequestLimiter(),
      metrics,
      random: () => 0,
      logger,
      accessLog: true,
    });
    const address = { host: '127.0.0.1', port: 0 };
    const connectionLimit = new ConnectionLimit(maxConnections, logger);
    const listener = {
      address,
      proxy,
      clock,
      logger,
      connectionLimit,
      defaultCertificate: new DynamicTls(await selfSignedCertificate('default')),
      ...(idleTimeoutMs === undefined ? {} : { idleTimeoutMs }),
    };
    self.port = self.#listeners.use(await openListener(listener)).port;
    self.tlsPort = self.#listeners.use(await openListener({ ...listener, certificateFor: () => undefined })).port;
    return self;
  }

  /** Routes a new host to these ports, and returns the host. */
  route(ports: readonly number[], options: TestRoute = {}): string {
    const {
      protocol = 'http',
      prefix = '/',
      backendHost = '127.0.0.1',
      host = `host-${this.#routes.size}.test`,
      ...rest
    } = options;
    const route = { ingress: host, backend: { namespace: 'default', service: host, port: 80 }, ...rest };
    const addresses = ports.map((port) => `${backendHost}:${port}`);
    this.#routes.set(host, { route, prefix, endpoints: { protocol, addresses, isSticky: false } });
    return host;
  }

  /** Starts a backend that ends with the proxy, and returns its port. */
  async listen(server: Server): Promise<number> {
    const sockets = new Set<Socket>();
    server.on('connection', (socket: Socket) => {
      sockets.add(socket);
      socket.on('error', () => socket.destroy()).once('close', () => sockets.delete(socket));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    this.#cleanup.defer(() => {
      server.close();
      for (const socket of sockets) socket.destroy();
    });
    return (server.address() as AddressInfo).port;
  }

  async serve(server: Server, options?: TestRoute): Promise<string> {
    return this.route([await this.listen(server)], options);
  }

  /** Opens a TCP connection to the HTTP port and sends `text`. */
  open(text: string): Peer {
    const socket = connect(this.port, '127.0.0.1');
    this.#cleanup.defer(() => void socket.destroy());
    return new Peer(socket).send(text);
  }

  /** Sends an HTTP/1.1 request, and returns all that arrives until the connection closes. */
  async http1(host: string, start = 'GET /', rest = '|'): Promise<string> {
    return await this.open(`${start} HTTP/1.1|host: ${host}|connection: close|${rest}`).closed;
  }

  session(): ClientHttp2Session {
    return this.#own(connectHttp2(`https://127.0.0.1:${this.tlsPort}`, { rejectUnauthorized: false }));
  }

  plainSession(): ClientHttp2Session {
    return this.#own(connectHttp2(`http://127.0.0.1:${this.port}`));
  }

  async closeListeners(): Promise<void> {
    await this.#listeners.disposeAsync();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#cleanup.disposeAsync();
    await this.#pools?.[Symbol.asyncDispose]();
    await this.closeListeners();
  }

  #own(session: ClientHttp2Session): ClientHttp2Session {
    this.#cleanup.defer(() => session.destroy());
    return session.on('error', () => session.destroy());
  }
}

/** In the tests' text, `|` stands for CRLF and each other character for one byte. */
export const toBytes = (text: string): Buffer => Buffer.from(text.replaceAll('|', '\r\n'), 'latin1');

/** One end of a TCP connection. */
export class Peer {
  readonly socket: Socket;
  /** Resolves with everything received. */
  readonly closed: Promise<string>;
  error: Error | undefined;
  #received = '';

  constructor(socket: Socket) {
    this.socket = socket;
    socket.on('data', (chunk: Buffer) => (this.#received += chunk.toString('latin1')));
    socket.on('error', (error) => (this.error = error));
    this.closed = new Promise((resolve) => socket.once('close', () => resolve(this.received)));
  }

  get received(): string {
    return this.#received.replaceAll('\r\n', '|');
  }

  send(text: string): this {
    this.socket.write(toBytes(text));
    return this;
  }

  /** Waits until the received text matches, and returns it. */
  async until(pattern: RegExp): Promise<string> {
    while (!pattern.test(this.received)) {
      if (this.socket.closed) throw new Error(`closed before ${pattern}: ${this.received}`);
      await Promise.race([new Promise((resolve) => this.socket.once('data', resolve)), this.closed]);
    }
    return this.received;
  }
}

/** Waits for a backend's next connection and for the head of its first request. */
export async function accept(backend: Server): Promise<Peer> {
  const [socket] = (await once(backend, 'connection')) as [Socket];
  const peer = new Peer(socket);
  await peer.until(/\|\|/u);
  return peer;
}

/** A backend that answers the first bytes of each connection with `text`, and closes it. */
export function cannedBackend(text: string): Server {
  return createServer((socket) => socket.once('data', () => socket.end(toBytes(text))));
}

export interface Http2Result {
  status: number | undefined;
  /** Alternating names and values. */
  headers: readonly string[];
  body: string;
  trailers: Readonly<Record<string, unknown>>;
  /** The error code with which the stream closed. */
  code: number | undefined;
}

export async function http2Request(
  session: ClientHttp2Session,
  headers: OutgoingHttpHeaders,
  body?: string,
): Promise<Http2Result> {
  const stream = session.request(headers, { endStream: body === undefined });
  const result: Http2Result = { status: undefined, headers: [], body: '', trailers: {}, code: undefined };
  stream.on('response', (head, _flags, raw?: string[]) =>
    Object.assign(result, { status: head[':status'], headers: raw }),
  );
  stream.on('data', (chunk: Buffer) => (result.body += chunk.toString('latin1')));
  stream.on('trailers', (trailers: object) => (result.trailers = Object.fromEntries(Object.entries(trailers))));
  stream.on('error', () => undefined);
  if (body !== undefined) stream.end(body, 'latin1');
  await new Promise((resolve) => stream.once('close', resolve));
  return { ...result, code: stream.rstCode };
}
