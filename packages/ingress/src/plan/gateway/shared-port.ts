import { normalizeHost } from '../model/normal-url.ts';
import type { RequestAttributes, Route } from '../model/route.ts';
import { hostPatterns } from './hostnames.ts';
import { HttpRouteTable } from './http-route-table.ts';
import type { PlannedGateway } from './listeners.ts';

/**
 * The HTTP or HTTPS port that Gateways share with Ingresses. Each host belongs to one Gateway: the oldest of those whose routes name
 * it most specifically. Routes of different Gateways are never merged, so none can take a path from another.
 */
export class SharedPort {
  /** By route hostname. */
  readonly #owners = new Map<string, HttpRouteTable>();
  /** TLS Secrets by listener hostname, for hosts that have no route yet. */
  readonly #secrets = new Map<string, string>();

  /** @param gateways oldest first */
  constructor(gateways: Iterable<PlannedGateway>, protocol: 'HTTP' | 'HTTPS', random: () => number) {
    for (const gateway of gateways) {
      const listeners = gateway.listeners.filter(
        ({ listener, isServed, isShared }) => isServed && isShared && listener.protocol === protocol,
      );
      const table = new HttpRouteTable(listeners, random);
      for (const hostname of table.hostnames()) if (!this.#owners.has(hostname)) this.#owners.set(hostname, table);
      for (const { listener, secret } of listeners) {
        const { hostname = '' } = listener;
        if (secret !== undefined && !this.#secrets.has(hostname)) this.#secrets.set(hostname, secret);
      }
    }
  }

  /** The most specific route hostname that matches the host; '' for routes that match any host. */
  hostnameFor(host: string): string | undefined {
    return mostSpecific(this.#owners, host);
  }

  /** The hostnames of the routes and of the listeners. */
  allHostnames(): readonly string[] {
    return [...this.#secrets.keys(), ...[...new Set(this.#owners.values())].flatMap((each) => each.allHostnames())];
  }

  /** See `HttpRouteTable.pathsOf`. */
  pathsOf(host: string): readonly string[] | undefined {
    const owner = this.#ownerOf(host);
    return owner === undefined ? [] : owner.pathsOf(host);
  }

  match(request: RequestAttributes): Route | undefined {
    return this.#ownerOf(request.host)?.match(request);
  }

  /** The TLS Secret for an SNI server name, as NAMESPACE/NAME. */
  secretFor(serverName: string): string | undefined {
    const owner = this.#ownerOf(serverName);
    if (owner !== undefined) return owner.secretFor(serverName);
    const hostname = mostSpecific(this.#secrets, serverName);
    return hostname === undefined ? undefined : this.#secrets.get(hostname);
  }

  #ownerOf(host: string): HttpRouteTable | undefined {
    const hostname = this.hostnameFor(host);
    return hostname === undefined ? undefined : this.#owners.get(hostname);
  }
}

function mostSpecific(byHostname: ReadonlyMap<string, unknown>, host: string): string | undefined {
  return byHostname.size === 0 ? undefined : hostPatterns(normalizeHost(host)).find((each) => byHostname.has(each));
}
