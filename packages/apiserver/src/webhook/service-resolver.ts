/** Resolves the Service of an extension API server or a webhook to an address (k8s.io/apiserver/pkg/util/proxy). */
import {
  clusterIPsOf,
  endpointSlices,
  newNotFound,
  newStatusError,
  services,
  wellKnownLabels,
  type EndpointSlice,
} from '@naru/api';
import { formatHostPort, type HostPort } from '@naru/component';
import type { StoredObjects } from '../cache/stored-objects.ts';

interface ServiceReference {
  readonly namespace: string;
  readonly name: string;
  readonly port: number;
}

export const originOf = (address: HostPort): string => `https://${formatHostPort(address)}`;

export interface ServiceResolverOptions {
  readonly store: StoredObjects;
  /** Whether to connect to endpoints instead of the ClusterIP (`--enable-aggregator-routing`). */
  readonly endpointRouting: boolean;
  /** Returns the address at which an endpoint really listens. Default: its own. */
  readonly redirect?: ((endpoint: HostPort) => HostPort) | undefined;
  readonly random: () => number;
}

export class ServiceResolver {
  readonly #options: ServiceResolverOptions;

  constructor(options: ServiceResolverOptions) {
    this.#options = options;
  }

  /**
   * Returns the Service's external name, ClusterIP or a random ready endpoint. @throws StatusError NotFound or
   * ServiceUnavailable.
   */
  resolve({ namespace, name, port }: ServiceReference): HostPort {
    const { store, endpointRouting, redirect, random } = this.#options;
    const service = store.get(services, namespace, name);
    if (service === undefined) throw newNotFound({ group: '', resource: 'service' }, name);
    const { type = 'ClusterIP', externalName = '', ports = [] } = service.spec ?? {};
    if (type === 'ExternalName') return { host: externalName, port };
    const found = ports.find((each) => each.port === port);
    if (found === undefined)
      throw newStatusError('ServiceUnavailable', `no service port ${port} found for service ${JSON.stringify(name)}`);
    const [clusterIP] = clusterIPsOf(service.spec);
    if (!endpointRouting && clusterIP !== undefined) return { host: clusterIP, port };
    const all = readyEndpoints(store, { namespace, service: name, portName: found.name ?? '' });
    const chosen = all[Math.floor(random() * all.length)];
    if (chosen === undefined)
      throw newStatusError('ServiceUnavailable', `no endpoints available for service ${JSON.stringify(name)}`);
    return redirect?.(chosen) ?? chosen;
  }
}

export function slicesOf(
  store: StoredObjects,
  { namespace, service }: { readonly namespace: string; readonly service: string },
): readonly EndpointSlice[] {
  return store
    .list(endpointSlices, namespace)
    .filter((each) => each.metadata.labels?.[wellKnownLabels.serviceName] === service);
}

/** Addresses of a Service's ready endpoints. */
export function readyEndpoints(
  store: StoredObjects,
  { namespace, service, portName }: { readonly namespace: string; readonly service: string; readonly portName: string },
): HostPort[] {
  return slicesOf(store, { namespace, service }).flatMap((slice) => {
    const port = (slice.ports ?? []).find((each) => (each.name ?? '') === portName)?.port;
    if (port === undefined) return [];
    return (slice.endpoints ?? [])
      .filter((each) => each.conditions?.ready !== false)
      .flatMap((each) => each.addresses.slice(0, 1).map((host) => ({ host, port })));
  });
}
