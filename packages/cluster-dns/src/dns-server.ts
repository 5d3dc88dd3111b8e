import { createSocket, type RemoteInfo, type Socket as UdpSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';
import type { HostPort, Logger } from '@naru/component';
import type { Protocol } from './forwarder.ts';
import { readFrames, writeFrame } from './frames.ts';

/** Maximum number of concurrent TCP connections; further ones are closed immediately. */
const CONNECTIONS_MAX = 1000;
const IDLE_TIMEOUT_MS = 10_000;
/** Maximum attempts to find a port that is free for both UDP and TCP. */
const PORT_TRIES_MAX = 10;

interface DnsServerOptions {
  readonly resolve: (message: Buffer, protocol: Protocol, reply: (answer: Buffer) => void) => void;
  /** Whether to serve a client. Others get no response, which could be reflected at a forged address. Default: all. */
  readonly admits?: ((address: string) => boolean) | undefined;
  /** Sets SO_REUSEPORT, unless the port is 0. */
  readonly reusePort?: boolean;
  readonly logger: Logger;
}

interface BindAddress extends HostPort {
  readonly reusePort: boolean;
}

interface Datagram {
  readonly message: Buffer;
  readonly client: RemoteInfo;
}

/** Serves DNS on one address, over UDP and TCP on the same port. */
export class DnsServer implements AsyncDisposable {
  readonly #options: DnsServerOptions;
  readonly #connections = new Set<Socket>();
  /** The datagrams of this turn of the event loop, in which Node reads at most 32 from a socket. */
  #received: Datagram[] = [];
  #udp: UdpSocket | undefined;
  #tcp: Server | undefined;

  constructor(options: DnsServerOptions) {
    this.#options = options;
  }

  /** Resolves with the bound port; port 0 picks a free one. */
  async listen({ host, port }: HostPort): Promise<number> {
    const reusePort = this.#options.reusePort === true && port !== 0;
    for (let tries = 1; ; tries++) {
      try {
        const free = await this.#listenUdp({ host, port, reusePort });
        await this.#listenTcp({ host, port: free, reusePort });
        this.#options.logger.info({ host, port: free, purpose: 'dns' }, 'listening');
        return free;
      } catch (error) {
        this.#udp?.close();
        this.#udp = undefined;
        if (port !== 0 || tries === PORT_TRIES_MAX) throw error;
      }
    }
  }

  /** Refuses new TCP connections, or leaves them to the process that shares the port. */
  stopAccepting(): void {
    this.#tcp?.close();
  }

  get hasConnections(): boolean {
    return this.#connections.size > 0;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#answerDatagrams();
    this.#udp?.close();
    this.#udp = undefined;
    const tcp = this.#tcp;
    this.#tcp = undefined;
    for (const connection of this.#connections) connection.destroy();
    if (tcp?.listening === true) await new Promise<void>((resolve) => tcp.close(() => resolve()));
  }

  async #listenUdp({ host, port, reusePort }: BindAddress): Promise<number> {
    const socket = createSocket({
      type: host.includes(':') ? 'udp6' : 'udp4',
      reusePort,
      // Destinations are always IP addresses, and Node's default lookup would delay each response by a tick.
      lookup: (address, _options, done) => done(null, address, 0),
    });
    const bound = once(socket, 'listening');
    socket.bind({ address: host, port, exclusive: true });
    await bound;
    this.#udp = socket;
    socket.on('error', (error) => this.#options.logger.warn({ err: error }, 'socket error'));
    socket.on('message', (message, client) => {
      if (this.#options.admits?.(client.address) === false) return;
      if (this.#received.push({ message, client }) === 1) setImmediate(() => this.#answerDatagrams());
    });
    return socket.address().port;
  }

  /** Reading, resolving and sending each run in a loop of their own, which keeps their code in the CPU's caches. */
  #answerDatagrams(): void {
    const [socket, received] = [this.#udp, this.#received];
    this.#received = [];
    const send = (answer: Buffer, { port, address }: RemoteInfo): void => {
      // Drop the response if the socket has been closed, or if the query's source port is 0, which cannot be replied to.
      if (this.#udp === socket && port !== 0) socket?.send(answer, port, address);
    };
    const ready: Datagram[] = [];
    let isResolving = true;
    for (const { message, client } of received)
      this.#options.resolve(message, 'udp', (answer) => {
        if (isResolving) ready.push({ message: answer, client });
        else send(answer, client);
      });
    isResolving = false;
    for (const { message, client } of ready) send(message, client);
  }

  async #listenTcp({ host, port, reusePort }: BindAddress): Promise<void> {
    const server = createServer((socket) => this.#serve(socket));
    server.maxConnections = CONNECTIONS_MAX;
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen({ host, port, reusePort, exclusive: true }, resolve);
    });
    this.#tcp = server;
  }

  #serve(socket: Socket): void {
    if (this.#options.admits?.(socket.remoteAddress ?? '') === false) return void socket.destroy();
    this.#connections.add(socket);
    socket.on('close', () => this.#connections.delete(socket));
    socket.on('error', () => socket.destroy());
    socket.setTimeout(IDLE_TIMEOUT_MS, () => socket.destroy());
    readFrames(socket, (message) =>
      this.#options.resolve(message, 'tcp', (answer) => {
        if (!socket.writable || writeFrame(socket, answer)) return;
        // Backpressure: stop reading queries until the client has read its responses.
        socket.pause();
        socket.once('drain', () => socket.resume());
      }),
    );
  }
}
