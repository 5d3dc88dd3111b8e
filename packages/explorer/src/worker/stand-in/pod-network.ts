import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { Pod } from '@naru/api';
import { connects, formatHostPort, relaySockets, type HostPort } from '@naru/component';
import { until } from '@naru/component/poll';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { ClusterError } from '@naru/testing-core';
import type { Listener } from '../faults/proxy.ts';
import type { Namespaces } from './namespaces.ts';

/** How long the previous process gets to release its ports. */
const RELEASE_MS = 1000;
const HANDSHAKE_MS_MAX = 1000;

const isListening = async (port: number): Promise<boolean> => await connects(connect({ host: LOOPBACK, port }));

/** Leads the API server's calls and the probes to the process, and the process to the fault proxy. */
export class PodNetwork implements Disposable {
  readonly #redirects: Map<string, HostPort>;
  /** Undefined if the process shares the host's network. */
  readonly #namespaces: Namespaces | undefined;
  /** By the process's port, the host's listener that forwards to it. */
  readonly #forwarders = new Map<number, Server>();
  #redirected: readonly string[] = [];
  /** The pod's IP, if a process can bind it. */
  #host = LOOPBACK;

  constructor(redirects: Map<string, HostPort>, namespaces: Namespaces | undefined) {
    this.#redirects = redirects;
    this.#namespaces = namespaces?.hasNetwork === true ? namespaces : undefined;
  }

  /** The address on the host that leads to a port. The port must have been passed to `route`. */
  addressOf(port: number): HostPort {
    const forwarder = this.#forwarders.get(port)?.address() as AddressInfo | undefined;
    return forwarder === undefined ? { host: this.#host, port } : { host: LOOPBACK, port: forwarder.port };
  }

  /** Replaces the routes. The process has the IP of `own`. Calls must not overlap. */
  async route(own: Pod, all: readonly Pod[], ports: ReadonlySet<number>): Promise<void> {
    const { podIP = '' } = own.status ?? {};
    this.#host = process.platform === 'linux' && podIP.startsWith('127.') ? podIP : LOOPBACK;
    for (const port of ports) await this.#forward(port);
    this.#removeRoutes();
    const routes = all
      .flatMap(({ status }) => status?.podIPs ?? [])
      .flatMap(({ ip }) =>
        Array.from(ports, (port) => [formatHostPort({ host: ip, port }), this.addressOf(port)] as const),
      );
    for (const [endpoint, address] of routes) this.#redirects.set(endpoint, address);
    this.#redirected = routes.map(([endpoint]) => endpoint);
  }

  /** @throws ClusterError if the process could not bind one of its ports */
  async checkFree(ports: ReadonlySet<number>): Promise<void> {
    if (this.#namespaces !== undefined) return;
    for (const port of ports)
      if (!(await until(async () => !(await isListening(port)), RELEASE_MS)))
        throw new ClusterError(
          `the operator's port ${port} is in use on this host. Stop the program that uses it, and do not run clusters in parallel. The operator has a network of its own only on Linux, with user namespaces, the program ip and no hostNetwork`,
        );
  }

  /** Why a port does not accept connections; undefined if it does. A forwarder accepts every connection, so it cannot tell. */
  async refusalAt(port: number): Promise<string | undefined> {
    const socket = await this.#namespaces?.connect({ host: this.#host, port }).catch(() => 'refused' as const);
    if (socket === 'refused') return `no process listens on the port ${port}`;
    socket?.destroy();
    return undefined;
  }

  /** Whether a port completes a TLS handshake. A server would log a connection that ends before one. */
  async servesTls(port: number): Promise<boolean> {
    const socket = connectTls({ ...this.addressOf(port), rejectUnauthorized: false }).on('error', () => undefined);
    try {
      await once(socket, 'secureConnect', { signal: AbortSignal.timeout(HANDSHAKE_MS_MAX) });
      socket.destroySoon();
      return true;
    } catch {
      socket.destroy();
      return false;
    }
  }

  /** Serves the listener at the same address in the process's network, until it closes. */
  async expose(listener: Listener, address: HostPort): Promise<void> {
    const server = await this.#namespaces?.listen(address);
    server?.on('connection', (socket) => listener.accept(socket));
    void listener.closed.then(() => server?.close());
  }

  [Symbol.dispose](): void {
    this.#removeRoutes();
    for (const server of this.#forwarders.values()) server.close();
  }

  #removeRoutes(): void {
    for (const endpoint of this.#redirected) this.#redirects.delete(endpoint);
    this.#redirected = [];
  }

  async #forward(port: number): Promise<void> {
    const namespaces = this.#namespaces;
    if (namespaces === undefined || this.#forwarders.has(port)) return;
    const server = createServer({ noDelay: true }, (outer) => {
      outer.on('error', () => undefined);
      namespaces.connect({ host: this.#host, port }).then(
        (inner) => relaySockets(outer, inner.setNoDelay()),
        () => outer.resetAndDestroy(),
      );
    });
    await once(server.listen(0, LOOPBACK), 'listening');
    this.#forwarders.set(port, server);
  }
}
