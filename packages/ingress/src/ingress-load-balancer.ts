import {
  endpointSlices,
  isBeingDeleted,
  keyOf,
  newControllerRef,
  serviceKeyOf,
  services,
  type EndpointSlice,
  type Service,
  type Stored,
} from '@naru/api';
import { newInstanceSlice, type Informer, type InformerFactory } from '@naru/client';
import type { ProxyInstances } from './instances.ts';
import {
  loadBalancerAddresses,
  loadBalancerEndpoints,
  loadBalancerProblem,
  loadBalancerService,
} from './plan/load-balancer.ts';
import { INGRESS_MANAGED_BY, type PublishedAddress } from './plan/published-addresses.ts';

const KEY = keyOf({ metadata: loadBalancerService });

/** Follows the ingress's LoadBalancer Service, if the user has created one. The proxies write only its EndpointSlices. */
export class IngressLoadBalancer {
  readonly #services: Informer<Service>;
  readonly #slices: Informer<EndpointSlice>;

  constructor(informers: InformerFactory) {
    this.#services = informers.informer(services);
    this.#slices = informers.informer(endpointSlices, { indexers: { service: (slice) => [serviceKeyOf(slice)] } });
  }

  get service(): Stored<Service> | undefined {
    const service = this.#services.get(loadBalancerService.namespace, loadBalancerService.name);
    return service === undefined || isBeingDeleted(service) ? undefined : service;
  }

  /** Empty unless the Service has an address that works. */
  get published(): readonly PublishedAddress[] {
    const { service } = this;
    return service === undefined ? [] : loadBalancerAddresses(service, this.#slices.byIndex('service', KEY));
  }

  get problem(): string | undefined {
    const { service } = this;
    return service && loadBalancerProblem(service, this.#slices.byIndex('service', KEY));
  }

  onServiceChange(listener: () => void): void {
    const changed = (service: Service): void => {
      if (keyOf(service) === KEY) listener();
    };
    this.#services.addHandlers({ added: changed, updated: changed, deleted: changed });
  }

  onChange(listener: () => void): void {
    const changed = (slice: EndpointSlice): void => {
      if (serviceKeyOf(slice) === KEY) listener();
    };
    this.#slices.addHandlers({ added: changed, updated: changed, deleted: changed });
    this.onServiceChange(listener);
  }

  /** A proxy's slices, one for each of its addresses. The garbage collector deletes them with the Service. */
  slicesOf(instance: ProxyInstances, own: readonly PublishedAddress[], nodeName: string | undefined): EndpointSlice[] {
    const { service } = this;
    if (service === undefined) return [];
    return own.map(({ ip: address, ports }, i) => {
      const secondaryAddress = i === 0 ? undefined : address;
      const slice = newInstanceSlice({ service, managedBy: INGRESS_MANAGED_BY, instance, secondaryAddress, ports: [] });
      const metadata = { ...slice.metadata, ownerReferences: [newControllerRef(service, services)] };
      return { ...slice, metadata, ...loadBalancerEndpoints(service, { address, ports, nodeName }) };
    });
  }
}
