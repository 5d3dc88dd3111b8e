import { once } from 'node:events';
import { createServer, connect, type Server, type Socket } from 'node:net';
import { relaySockets, startTimeout, type Clock, type Logger } from '@naru/component';
import { admits, type ListenerPlan } from '../plan/listener-plan.ts';
import { Balancer } from './balancer.ts';
import type { ServiceSocket, SocketAddress, SocketOptions } from './service-socket.ts';

/** Default connection limit per listener; further connections are dropped. */
const CONNECTIONS_MAX = 10_000;
const BACKLOG = 1024;
/** Connect timeout for an endpoint, indexed by the number of earlier failed attempts. */
const DIAL_TIMEOUTS_MS = [1000, 2000, 4000] as const;
const KEEP_ALIVE_MS = 60_000;

/** Proxies one TCP address of a Service: accepts connections, dials a backend and copies bytes in both directions. */
export class TcpService implements ServiceSocket {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #servicePort: string;
  readonly #connectionsMax: number;
  readonly #isLoop: SocketOptions['isLoop'];
  readonly #balancer = new Balancer();
  readonly #clients = new Set<Socket>();
  #admission: Pick<ListenerPlan, 'sources'>;
  #server: Server | undefined;

  constructor(plan: ListenerPlan, options: SocketOptions & { readonly connectionsMax?: number }) {
    this.#isLoop = options.isLoop;
    this.#connectionsMax = options.connectionsMax ?? CONNECTIONS_MAX;
    this.#servicePort = plan.servicePort;
    this.#admission = plan;
    this.#clock = options.clock;
    this.#logger = options.logger;
  }

  /** The number of open client connections. */
  get connections(): number {
    return this.#clients.size;
  }

  update(plan: Parameters<ServiceSocket['update']>[0]): void {
    this.#admission = plan;
    this.#balancer.update(plan.backends, plan.affinityMs);
  }

  async listen({ address, port, reusePort }: SocketAddress): Promise<number> {
    const server = createServer(
      {
        allowHalfOpen: true,
        pauseOnConnect: true,
        noDelay: true,
        keepAlive: true,
        keepAliveInitialDelay: KEEP_ALIVE_MS,
      },
      (client) => this.#accept(client),
    );
    server.maxConnections = this.#connectionsMax;
    server.on('drop', () =>
      this.#logger.warn({ servicePort: this.#servicePort }, 'connection limit reached, dropping a new connection'),
    );
    this.#server = server;
    await once(server.listen({ host: address, port, reusePort, exclusive: true, backlog: BACKLOG }), 'listening');
    server.on('error', (error) => this.#logger.warn({ err: error, servicePort: this.#servicePort }, 'accept failed'));
    const bound = server.address();
    return typeof bound === 'object' && bound !== null ? bound.port : port;
  }

  /** Refuses new connections and lets established ones drain. */
  close(): void {
    this.#server?.close();
    this.#server = undefined;
  }

  destroy(): void {
    this.close();
    for (const client of this.#clients) client.resetAndDestroy();
  }

  #accept(client: Socket): void {
    if (!admits(this.#admission, client.remoteAddress ?? '')) {
      client.resetAndDestroy();
      return;
    }
    this.#clients.add(client);
    client.once('close', () => this.#clients.delete(client));
    client.on('error', (error) =>
      this.#logger.debug({ err: error, servicePort: this.#servicePort }, 'client connection failed'),
    );
    this.#dial(client, new Set());
  }

  /** Dials backends until one accepts the connection; each is tried once. */
  #dial(client: Socket, tried: Set<string>): void {
    const backend = client.destroyed
      ? undefined
      : this.#balancer.pick(client.remoteAddress ?? '', this.#clock.monotonic(), tried, this.#isLoop);
    if (backend === undefined) {
      if (!client.destroyed)
        this.#logger.warn({ servicePort: this.#servicePort, tried: [...tried] }, 'failed to connect to any endpoint');
      client.resetAndDestroy();
      return;
    }
    tried.add(backend.key);
    const upstream = connect({
      host: backend.address,
      port: backend.port,
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: KEEP_ALIVE_MS,
    });
    const timeoutMs = DIAL_TIMEOUTS_MS[Math.min(tried.size, DIAL_TIMEOUTS_MS.length) - 1] ?? 4000;
    // If the event loop was blocked, the connection may already be established, so process pending I/O before timing out.
    const cancelTimeout = startTimeout(
      timeoutMs,
      () =>
        setImmediate(() => {
          if (upstream.connecting) upstream.destroy(new Error('dial timed out'));
        }),
      this.#clock,
    );
    const onFailure = (error: Error): void => {
      cancelTimeout();
      client.off('close', onClientClose);
      this.#logger.debug({ err: error, servicePort: this.#servicePort, endpoint: backend.key }, 'dial failed');
      this.#dial(client, tried);
    };
    const onClientClose = (): void => {
      cancelTimeout();
      upstream.off('error', onFailure);
      upstream.on('error', () => undefined);
      upstream.destroy();
    };
    client.once('close', onClientClose);
    upstream.once('error', onFailure);
    upstream.once('connect', () => {
      cancelTimeout();
      upstream.off('error', onFailure);
      client.off('close', onClientClose);
      relaySockets(client, upstream, { reset: true });
    });
  }
}
