import { createSocket, type RemoteInfo, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { formatHostPort, type Cancel, type Clock, type Logger } from '@naru/component';
import { admits, type ListenerPlan } from '../plan/listener-plan.ts';
import type { Backend } from '../plan/endpoints.ts';
import { Balancer } from './balancer.ts';
import type { ServiceSocket, SocketAddress, SocketOptions } from './service-socket.ts';

/** The idle times after which a session is closed: conntrack's nf_conntrack_udp_timeout and nf_conntrack_udp_timeout_stream. */
const IDLE_TIMEOUT_MS = 30_000;
const STREAM_IDLE_TIMEOUT_MS = 120_000;
/** As for conntrack, a flow is a stream if it goes on after a reply, and for longer than this. A DNS query is not one. */
const STREAM_AFTER_MS = 2000;
/** Maximum number of sessions per listener; the least recently active one is evicted. */
const CLIENTS_MAX = 4096;
/** Maximum number of datagrams buffered while a session's socket connects; further ones are dropped. */
const WAITING_MAX = 64;

interface Session {
  readonly backend: Backend;
  readonly socket: Socket;
  readonly waiting: Buffer[];
  readonly openedAt: number;
  connected: boolean;
  hasReply: boolean;
  cancelIdle: Cancel;
}

/** Proxies one UDP address of a Service. Each client gets its own backend socket, so that replies can be routed back. */
export class UdpService implements ServiceSocket {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #servicePort: string;
  readonly #isLoop: SocketOptions['isLoop'];
  readonly #balancer = new Balancer();
  readonly #sessions = new Map<string, Session>();
  #admission: Pick<ListenerPlan, 'sources'>;
  #server: Socket | undefined;

  constructor(plan: ListenerPlan, options: SocketOptions) {
    this.#isLoop = options.isLoop;
    this.#servicePort = plan.servicePort;
    this.#admission = plan;
    this.#clock = options.clock;
    this.#logger = options.logger;
  }

  get connections(): number {
    return this.#sessions.size;
  }

  /**
   * Closes the sessions of removed backends. UDP is connectionless, so their clients get a new backend with the next datagram.
   */
  update(plan: Parameters<ServiceSocket['update']>[0]): void {
    this.#admission = plan;
    this.#balancer.update(plan.backends, plan.affinityMs);
    for (const [client, { backend }] of this.#sessions) if (!this.#balancer.has(backend)) this.#forget(client);
  }

  async listen({ address, port, reusePort }: SocketAddress): Promise<number> {
    const server = createSocket({ type: typeOf(address), reusePort });
    this.#server = server;
    await once(server.bind({ address, port, exclusive: true }), 'listening');
    server.on('error', (error) =>
      this.#logger.warn({ err: error, servicePort: this.#servicePort }, 'udp socket error'),
    );
    server.on('message', (message, client) => this.#pass(server, message, client));
    return server.address().port;
  }

  close(): void {
    this.#server?.close();
    this.#server = undefined;
    for (const client of this.#sessions.keys()) this.#forget(client);
  }

  destroy(): void {
    this.close();
  }

  #pass(server: Socket, message: Buffer, client: RemoteInfo): void {
    // A reply to source port 0 cannot be sent.
    if (client.port === 0 || !admits(this.#admission, client.address)) return;
    const key = formatHostPort({ host: client.address, port: client.port });
    const session = this.#sessions.get(key) ?? this.#open(server, key, client);
    if (session === undefined) return;
    this.#touch(key, session);
    if (session.connected) session.socket.send(message);
    else if (session.waiting.length < WAITING_MAX) session.waiting.push(message);
  }

  #open(server: Socket, key: string, client: RemoteInfo): Session | undefined {
    const backend = this.#balancer.pick(client.address, this.#clock.monotonic(), undefined, this.#isLoop);
    if (backend === undefined) return undefined;
    if (this.#sessions.size >= CLIENTS_MAX) {
      const [oldest] = this.#sessions.keys();
      if (oldest !== undefined) this.#forget(oldest);
    }
    const socket = createSocket({ type: typeOf(backend.address) });
    const session: Session = {
      backend,
      socket,
      waiting: [],
      openedAt: this.#clock.monotonic(),
      connected: false,
      hasReply: false,
      cancelIdle: () => undefined,
    };
    this.#sessions.set(key, session);
    socket.on('message', (answer) => {
      if (this.#sessions.get(key) !== session) return;
      this.#touch(key, session);
      session.hasReply = true;
      server.send(answer, client.port, client.address);
    });
    // On an error such as ECONNREFUSED, drop the session so that the client's next datagram picks a backend again.
    socket.on('error', (error) => {
      this.#logger.debug(
        { err: error, servicePort: this.#servicePort, endpoint: backend.key },
        'failed to forward a datagram',
      );
      if (this.#sessions.get(key) === session) this.#forget(key);
    });
    socket.connect(backend.port, backend.address, () => {
      if (this.#sessions.get(key) !== session) return;
      session.connected = true;
      for (const message of session.waiting.splice(0)) socket.send(message);
    });
    return session;
  }

  #touch(key: string, session: Session): void {
    session.cancelIdle();
    const isStream = session.hasReply && this.#clock.monotonic() - session.openedAt > STREAM_AFTER_MS;
    session.cancelIdle = this.#clock.after(isStream ? STREAM_IDLE_TIMEOUT_MS : IDLE_TIMEOUT_MS, () => {
      if (this.#sessions.get(key) === session) this.#forget(key);
    });
    this.#sessions.delete(key);
    this.#sessions.set(key, session);
  }

  #forget(key: string): void {
    const session = this.#sessions.get(key);
    if (session === undefined) return;
    this.#sessions.delete(key);
    session.cancelIdle();
    session.socket.close();
  }
}

function typeOf(address: string): 'udp4' | 'udp6' {
  return address.includes(':') ? 'udp6' : 'udp4';
}
