import type { Server } from 'node:http';
import { formatHostPort, http, type HostPort, type Logger } from '@naru/component';
import type { ServicePortPlan } from './plan/service-plan.ts';

interface Health {
  readonly namespace: string;
  readonly service: string;
  localEndpoints: number;
}

/**
 * Health check node ports: by these a load balancer outside learns whether this node has endpoints of a Service whose
 * externalTrafficPolicy is Local.
 */
export class ServiceHealth implements AsyncDisposable {
  readonly #logger: Logger;
  /** By Service: its port and what is said there. */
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
    // It is tried again with the next change.
    server.on('error', (error) => {
      this.#logger.warn({ err: error, host, port }, 'failed to listen on a health check node port');
      this.#servers.delete(key);
    });
    this.#servers.set(key, server);
    // The proxy that this one takes over from may have it still.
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
