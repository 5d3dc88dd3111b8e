import {
  clusterIPsOf,
  endpointSlices,
  namespaces,
  serviceKeyOf,
  services,
  type EndpointSlice,
  type Namespace,
  type Service,
  type Stored,
} from '@naru/api';
import type { Informer, InformerFactory } from '@naru/client';
import { canonicalIp, type ClusterView } from './plan/cluster-names.ts';

/** A ClusterView backed by informer caches, so that DNS keeps working while the API server is unreachable. */
export class ClusterCache implements ClusterView {
  readonly #namespaces: Informer<Namespace>;
  readonly #services: Informer<Service>;
  readonly #slices: Informer<EndpointSlice>;
  #changes = 0;

  constructor(informers: InformerFactory) {
    this.#namespaces = informers.informer(namespaces);
    this.#services = informers.informer(services, {
      indexers: { address: ({ spec }) => clusterIPsOf(spec).map((ip) => canonicalIp(ip)) },
    });
    this.#slices = informers.informer(endpointSlices, {
      indexers: {
        service: (slice) => [serviceKeyOf(slice)],
        address: ({ endpoints }) => [...new Set((endpoints ?? []).map(({ addresses }) => canonicalIp(addresses[0])))],
      },
    });
    const count = (): void => {
      this.#changes++;
    };
    for (const informer of [this.#namespaces, this.#services, this.#slices])
      informer.addHandlers({ added: count, updated: count, deleted: count });
  }

  /** The number of informer events so far, used to invalidate cached responses. */
  get changes(): number {
    return this.#changes;
  }

  get hasSynced(): boolean {
    return this.#namespaces.hasSynced && this.#services.hasSynced && this.#slices.hasSynced;
  }

  hasNamespace(name: string): boolean {
    return this.#namespaces.get('', name) !== undefined;
  }

  service(namespace: string, name: string): Service | undefined {
    return this.#services.get(namespace, name);
  }

  endpointSlices(namespace: string, service: string): readonly EndpointSlice[] {
    return this.#slices.byIndex('service', `${namespace}/${service}`);
  }

  servicesAt(address: string): readonly Stored<Service>[] {
    return this.#services.byIndex('address', address);
  }

  endpointSlicesAt(address: string): readonly EndpointSlice[] {
    return this.#slices.byIndex('address', address);
  }
}
