import {
  endpoints,
  endpointSlices,
  isAlreadyExists,
  keyOf,
  sourceRangesOf,
  type Endpoints,
  equalJson,
  isBeingDeleted,
  isControlledBy,
  namespaceOf,
  newControllerRef,
  serviceKeyOf,
  services,
  wellKnownLabels,
  type EndpointSlice,
  type Service,
  type Stored,
} from '@naru/api';
import {
  getByKey,
  ignoreErrors,
  newInstanceSlice,
  unlessGone,
  updatedSlice,
  type Client,
  type Informer,
  type InformerFactory,
} from '@naru/client';
import type { GatewayListeners } from './gateway-listeners.ts';
import type { ProxyInstances } from './instances.ts';
import {
  addressOf,
  describeService,
  gatewayKeyOf,
  isOfPredecessor,
  MANAGED_BY,
  newEndpoints,
  newService,
  ownedServicesOf,
  ownEndpoints,
  portsOf,
  serviceNamesOf,
  slicePrefixOf,
  withGatewayFields,
} from './plan/gateway/gateway-service.ts';
import type { PlannedGateway } from './plan/gateway/listeners.ts';
import type { Gateway } from './plan/gateway/objects.ts';
import { isInternal } from './plan/gateway/restriction.ts';
import type { OwnAddress } from './plan/gateway/status.ts';

interface GatewayAddressesOptions {
  readonly client: Client;
  readonly informers: InformerFactory;
  readonly gatewayInformers: InformerFactory;
  readonly listeners: GatewayListeners;
  readonly instances: ProxyInstances;
  /** The IP address at which pods and kube-proxy reach the listeners. */
  readonly podNetworkAddress: string;
  /** The node that has this address, if any. */
  readonly nodeName: string | undefined;
}

/**
 * Gives each Gateway an address: a Service whose endpoints are the proxies. The leader writes the Service and its Endpoints, and each
 * proxy its own EndpointSlice. Touches only Services that a Gateway controls.
 */
export class GatewayAddresses {
  readonly #options: GatewayAddressesOptions;
  readonly #services: Informer<Service>;
  readonly #slices: Informer<EndpointSlice>;
  readonly #endpoints: Informer<Endpoints>;

  constructor(options: GatewayAddressesOptions) {
    this.#options = options;
    this.#services = options.informers.informer(services);
    this.#slices = options.informers.informer(endpointSlices, {
      indexers: { service: (slice) => [serviceKeyOf(slice)] },
    });
    this.#endpoints = options.gatewayInformers.informer(endpoints, ownEndpoints);
  }

  /** Reports the key of each Gateway whose Service, EndpointSlices or Endpoints change. */
  onChange(listener: (gateway: string, changed: 'service' | 'slice') => void): void {
    const report = (service: Service | undefined, changed: 'service' | 'slice'): void => {
      const key = service && gatewayKeyOf(service);
      if (key !== undefined) listener(key, changed);
    };
    const ofService = (service: Service, old?: Service): void => {
      report(service, 'service');
      report(old, 'service');
    };
    const ofSlice = (slice: EndpointSlice, old = slice): void => {
      if (old.metadata.labels?.[wellKnownLabels.endpointSliceManagedBy] !== MANAGED_BY) return;
      report(getByKey(this.#services, serviceKeyOf(old)), 'slice');
    };
    this.#services.addHandlers({ added: ofService, updated: ofService, deleted: ofService });
    this.#slices.addHandlers({ added: ofSlice, updated: ofSlice, deleted: ofSlice });
    const ofEndpoints = (object: Stored<Endpoints>): void =>
      report(this.#services.get(namespaceOf(object), object.metadata.name), 'slice');
    this.#endpoints.addHandlers({ updated: ofEndpoints, deleted: ofEndpoints });
  }

  /** Closes the listeners of a deleted Gateway. The garbage collector deletes its Service. */
  async release(key: string): Promise<void> {
    await this.#options.listeners.set(key, []);
  }

  /**
   * @param planned undefined if the Gateway belongs to another controller
   * @returns undefined if the Gateway needs no address, or if this proxy is not the leader
   */
  async reconcile(
    gateway: Stored<Gateway>,
    planned: PlannedGateway | undefined,
    signal: AbortSignal,
  ): Promise<OwnAddress | undefined> {
    const { client, listeners, instances, podNetworkAddress, nodeName } = this.#options;
    const namespace = namespaceOf(gateway);
    const options = { namespace, signal };
    const ports = planned === undefined ? [] : portsOf(planned);
    const { isLeader } = instances;
    const localPorts = await listeners.set(`${namespace}/${gateway.metadata.name}`, ports);
    const names = serviceNamesOf(gateway);
    const owned = ownedServicesOf(gateway, this.#services);
    let [service] = owned;
    // Deleting the Service of an invalid Gateway would lose its source ranges, and the corrected Gateway would be public.
    const needsService =
      ports.length > 0 || (planned !== undefined && service !== undefined && sourceRangesOf(service).length > 0);
    if (!isLeader || !instances.isActive) {
      if (instances.isActive && needsService && service !== undefined && !isBeingDeleted(service))
        await this.#writeSlice(service, localPorts, signal);
      return undefined;
    }
    for (const { metadata } of owned.slice(needsService ? 1 : 0))
      await unlessGone(
        client.delete(services, metadata.name, { ...options, body: { preconditions: { uid: metadata.uid } } }),
      );
    if (planned === undefined || !needsService) return undefined;
    const proxy = { isOnNode: nodeName !== undefined };
    const pending = (message: string): OwnAddress => ({ address: undefined, message });
    if (isBeingDeleted(gateway)) return pending('the Gateway is being deleted');
    if (service === undefined) {
      const name = names.find((each) => {
        const holder = this.#services.get(namespace, each);
        return holder === undefined || isOfPredecessor(holder, gateway);
      });
      if (name === undefined) return pending(`other Services have the names ${names.join(' and ')}`);
      if (this.#services.get(namespace, name) !== undefined)
        return pending(`waiting for the deletion of Service ${name}, which belongs to a deleted Gateway`);
      const wanted = withGatewayFields(newService(gateway, name, podNetworkAddress), planned, proxy);
      service = await client.create(services, wanted, options);
    } else if (ports.length > 0) {
      const wanted = withGatewayFields(service, planned, proxy);
      if (!equalJson(wanted, service)) service = await client.update(services, wanted, options);
    }
    if (isBeingDeleted(service)) return pending(`Service ${service.metadata.name} is being deleted`);
    await this.#writeSlice(service, localPorts, signal);
    await this.#writeEndpoints(service, signal);
    if (ports.length === 0) return undefined;
    const address = addressOf(service);
    const [requested = address] = planned.requestedAddresses;
    if (address !== undefined && address === requested) return { address, message: describeService(service) };
    const message = isInternal(gateway)
      ? 'an internal Gateway cannot choose its address'
      : `waiting for the load balancer IP of Service ${service.metadata.name}; see its events`;
    return { address, message };
  }

  async #writeEndpoints(service: Stored<Service>, signal: AbortSignal): Promise<void> {
    const { client } = this.#options;
    const options = { namespace: namespaceOf(service), signal };
    const wanted = newEndpoints(service, this.#slices.byIndex('service', keyOf(service)));
    const known = this.#endpoints.get(options.namespace, service.metadata.name);
    if (known !== undefined && isControlledBy(known, service) && equalJson(known.subsets, wanted.subsets)) return;
    const created =
      known === undefined && (await ignoreErrors(client.create(endpoints, wanted, options), isAlreadyExists));
    if (!created) await client.update(endpoints, wanted, options);
  }

  async #writeSlice(
    service: Stored<Service>,
    localPorts: ReadonlyMap<string, number>,
    signal: AbortSignal,
  ): Promise<void> {
    const { client, instances, nodeName } = this.#options;
    const options = { namespace: namespaceOf(service), signal };
    const wanted = newInstanceSlice({
      service,
      namePrefix: slicePrefixOf(service),
      managedBy: MANAGED_BY,
      instance: instances,
      nodeName,
      ports: [...localPorts].map(([name, port]) => ({ name, port, protocol: 'TCP' })),
    });
    const slice = this.#slices.get(options.namespace, wanted.metadata.name ?? '');
    if (slice === undefined) {
      const metadata = { ...wanted.metadata, ownerReferences: [newControllerRef(service, services)] };
      await client.create(endpointSlices, { ...wanted, metadata }, options);
      return;
    }
    const updated = updatedSlice(slice, wanted);
    if (updated !== undefined) await client.update(endpointSlices, updated, options);
  }
}
