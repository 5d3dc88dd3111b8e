import type { Server } from 'node:http';
import { formatHostPort, http, type HostPort, type Logger } from '@naru/component';
import type { ServicePortPlan } from './plan/service-plan.ts';

interface Health {
  readonly namespace: string;
  readonly service: string;
  localEndpoints: number;
}

/**
 * Serves the health check node ports. An external load balancer probes them to learn whether this node has endpoints for a
 * Service with externalTrafficPolicy Local.
 */
export class ServiceHealth implements AsyncDisposable {
  readonly #logger: Logger;
  /** The health check port and the reported health of each Service. */
  readonly #checked = new Map<string, { readonly port: number; readonly health: Health }>();
  readonly #servers = new Map<string, Server>();

  constructor(options: { readonly logger: Logger }) {
    this.#logger = options.logger;
  }

  sync(changes: ReadonlyMap<string, readonly ServicePortPlan[]>, addresses: readonly string[]): void {
    for (const [key, ports] of changes) {
      const [first] = ports;
      if (first === undefined || first.healthCheckNodePort === 0) {
        this.#checked.delete(key);
        continue;
      }
      const { namespace, service, healthCheckNodePort: port } = first;
      const endpoints = new Set(ports.flatMap(({ backends }) => backends.Local.map(({ address }) => address)));
      this.#checked.set(key, { port, health: { namespace, service, localEndpoints: endpoints.size } });
    }
    const wanted = new Map<string, HostPort>();
    for (const { port } of this.#checked.values())
      for (const host of addresses) wanted.set(formatHostPort({ host, port }), { host, port });
    for (const [key, server] of this.#servers) if (!wanted.has(key)) this.#close(key, server);
    for (const [key, address] of wanted) if (!this.#servers.has(key)) this.#open(key, address);
  }

  [Symbol.asyncDispose](): Promise<void> {
    for (const [key, server] of this.#servers) this.#close(key, server);
    return Promise.resolve();
  }

  #open(key: string, { host, port }: HostPort): void {
    const server = http.createServer((_request, response) => {
      const health = this.#checked.values().find((each) => each.port === port)?.health;
      const localEndpoints = health?.localEndpoints ?? 0;
      const body = {
        service: { namespace: health?.namespace ?? '', name: health?.service ?? '' },
        localEndpoints,
        serviceProxyHealthy: true,
      };
      response.writeHead(localEndpoints > 0 ? 200 : 503, { 'content-type': 'application/json' });
      response.end(JSON.stringify(body));
    });
    // After an error, the next sync tries to listen again.
    server.on('error', (error) => {
      this.#logger.warn({ err: error, host, port }, 'failed to listen on a health check node port');
      this.#servers.delete(key);
    });
    this.#servers.set(key, server);
    // The kube-proxy that this one replaces may still hold the port.
    server.listen({ host, port, exclusive: true, reusePort: true }, () =>
      this.#logger.info({ host, port, purpose: 'health check node port' }, 'listening'),
    );
  }

  #close(key: string, server: Server): void {
    this.#servers.delete(key);
    server.close();
    server.closeAllConnections();
  }
}
