/**
 * Detects at once when another API server on this machine starts or stops. Each server listens on an abstract Unix socket and
 * connects to those of the others, so the kernel reports even a killed one. The sockets carry no data. Linux only.
 */
import { connect, createServer, type Socket } from 'node:net';

const CONNECTIONS_MAX = 256;

const pathOf = (id: string): string => `\0naru-apiserver/${id}`;

export class LocalPeers {
  readonly #onChange: () => void;
  readonly #signal: AbortSignal;
  readonly #sockets = new Set<Socket>();
  readonly #states = new Map<string, 'watched' | 'stopped'>();

  /** The others see this server as stopped once the signal aborts. */
  constructor(id: string, onChange: () => void, signal: AbortSignal) {
    this.#onChange = onChange;
    this.#signal = signal;
    const server = createServer((socket) => {
      this.#keep(socket);
      onChange();
    });
    server.maxConnections = CONNECTIONS_MAX;
    // Without the socket, the others still see this server's lease expire.
    server.on('error', () => {}).listen({ path: pathOf(id), signal });
    signal.addEventListener('abort', () => {
      for (const each of this.#sockets) each.destroy();
    });
  }

  /** Watches those of the servers that run on this machine. @returns those that have stopped since an earlier call */
  watch(ids: readonly string[]): readonly string[] {
    for (const id of this.#states.keys()) if (!ids.includes(id)) this.#states.delete(id);
    for (const id of ids) if (!this.#states.has(id) && !this.#signal.aborted) this.#connect(id);
    return ids.filter((id) => this.#states.get(id) === 'stopped');
  }

  #connect(id: string): void {
    this.#states.set(id, 'watched');
    const socket = connect(pathOf(id), () =>
      socket.once('close', () => {
        if (this.#signal.aborted) return;
        this.#states.set(id, 'stopped');
        this.#onChange();
      }),
    );
    this.#keep(socket);
  }

  #keep(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on('error', () => {}).once('close', () => this.#sockets.delete(socket));
    socket.resume();
  }
}
