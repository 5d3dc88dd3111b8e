import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { KubeletServer, type KubeletServerOptions } from './kubelet-server.ts';
import type { NodeApi, NodeListener } from './node-api.ts';

/** Serves the kubelet APIs of many nodes. Each has a port, and they share the routes, the TLS context and the authenticator. */
export class SharedKubeletServer implements AsyncDisposable {
  readonly #host: string;
  readonly #server: KubeletServer;
  readonly #apis = new Map<number | undefined, () => NodeApi>();

  constructor(options: KubeletServerOptions) {
    this.#host = options.host;
    this.#server = new KubeletServer(options, ({ socket }) => {
      const api = this.#apis.get(socket.localPort);
      if (api === undefined) throw new Error('the kubelet has stopped');
      return api();
    });
  }

  async start(): Promise<void> {
    await this.#server.ready();
  }

  /** @param port 0 picks a free one */
  async listen(port: number, api: () => NodeApi): Promise<NodeListener> {
    const sockets = new Set<Socket>();
    const listener = createServer({ noDelay: true }, (socket) => {
      sockets.add(socket.once('close', () => sockets.delete(socket)));
      this.#server.accept(socket);
    });
    await once(listener.listen({ host: this.#host, port }), 'listening');
    const { port: bound } = listener.address() as AddressInfo;
    this.#apis.set(bound, api);
    return {
      port: bound,
      [Symbol.asyncDispose]: async () => {
        this.#apis.delete(bound);
        for (const socket of sockets) socket.destroy();
        await listener[Symbol.asyncDispose]();
      },
    };
  }

  /** Dispose of the listeners first. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#server[Symbol.asyncDispose]();
  }
}
