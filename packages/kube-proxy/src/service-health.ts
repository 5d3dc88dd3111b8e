import type { Server, ServerResponse } from 'node:http';
import { familyOf, type IpFamilyName } from '@naru/api';
import { formatHostPort, http, type HostPort, type Logger } from '@naru/component';
import type { ServicePortPlan } from './plan/service-plan.ts';
import type { ProxyHealth } from './proxy-health.ts';

const wildcards = { IPv4: '0.0.0.0', IPv6: '::' } as const;

interface ServiceHealthOptions {
  readonly proxyHealth: ProxyHealth;
  /** The IP families in which to listen on all addresses. */
  readonly wildcardFamilies: readonly IpFamilyName[];
  readonly onListenFailure: (service: string, error: Error) => void;
  readonly logger: Logger;
}

/** The state that one health check node port reports. */
interface Check extends HostPort {
  /** `namespace/name`. */
  readonly owner: string;
  readonly service: { readonly namespace: string; readonly name: string };
  readonly localEndpoints: number;
}

/**
 * Serves the health check node ports. An external load balancer probes them to learn whether this node has ready endpoints for a
 * Service with externalTrafficPolicy Local.
 */
export class ServiceHealth implements AsyncDisposable {
  readonly #options: ServiceHealthOptions;
  /** The ports of each Service that has a health check node port. */
  readonly #services = new Map<string, readonly ServicePortPlan[]>();
  /** Both are keyed by `address:port`. */
  #checks: ReadonlyMap<string, Check> = new Map();
  readonly #servers = new Map<string, Server>();

  constructor(options: ServiceHealthOptions) {
    this.#options = options;
  }

  sync(changes: ReadonlyMap<string, readonly ServicePortPlan[]>, addresses: readonly string[]): void {
    for (const [key, ports] of changes)
      if ((ports[0]?.healthCheckNodePort ?? 0) === 0) this.#services.delete(key);
      else this.#services.set(key, ports);
    const checks = [...this.#services].flatMap(([owner, ports]) => this.#checksOf(owner, ports, addresses));
    this.#checks = new Map(checks.map((check) => [formatHostPort(check), check]));
    for (const [key, server] of this.#servers) if (!this.#checks.has(key)) this.#close(key, server);
    for (const [key, check] of this.#checks) if (!this.#servers.has(key)) this.#open(key, check);
  }

  [Symbol.asyncDispose](): Promise<void> {
    for (const [key, server] of this.#servers) this.#close(key, server);
    return Promise.resolve();
  }

  #checksOf(owner: string, ports: readonly ServicePortPlan[], addresses: readonly string[]): readonly Check[] {
    return [...Map.groupBy(ports, ({ family }) => family).values()].flatMap((own) => {
      const [first] = own;
      if (first === undefined) return [];
      const { family, namespace, service: name, healthCheckNodePort: port } = first;
      const localEndpoints = new Set(own.flatMap((each) => each.localReadyAddresses)).size;
      const hosts = this.#options.wildcardFamilies.includes(family)
        ? [wildcards[family]]
        : addresses.filter((each) => familyOf(each) === family);
      return hosts.map((host) => ({ host, port, owner, service: { namespace, name }, localEndpoints }));
    });
  }

  #open(key: string, { host, port, owner }: Check): void {
    const { logger, onListenFailure } = this.#options;
    const server = http.createServer((_request, response) => this.#respond(key, response));
    // After an error, the next sync tries to listen again.
    server.on('error', (error) => {
      onListenFailure(owner, error);
      if (this.#servers.get(key) === server) this.#close(key, server);
    });
    this.#servers.set(key, server);
    // The kube-proxy that this one replaces may still hold the port.
    server.listen({ host, port, exclusive: true, reusePort: true, ipv6Only: host === wildcards.IPv6 }, () =>
      logger.info({ host, port, purpose: 'health check node port' }, 'listening'),
    );
  }

  #respond(key: string, response: ServerResponse): void {
    const { service, localEndpoints = 0 } = this.#checks.get(key) ?? {};
    const serviceProxyHealthy = this.#options.proxyHealth.isHealthy;
    response.writeHead(localEndpoints > 0 && serviceProxyHealthy ? 200 : 503, {
      'Content-Type': 'application/json',
      'X-Content-Type-Options': 'nosniff',
      'X-Load-Balancing-Endpoint-Weight': localEndpoints,
    });
    response.end(JSON.stringify({ service, localEndpoints, serviceProxyHealthy }));
  }

  #close(key: string, server: Server): void {
    this.#servers.delete(key);
    server.close();
    server.closeAllConnections();
  }
}
