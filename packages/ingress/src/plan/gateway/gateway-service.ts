/** The Service that gives a Gateway its address, and its Endpoints. */
import {
  addonNames,
  controllerOf,
  familyOf,
  INGRESS_PORTS_ANNOTATION,
  isControlledBy,
  isDns1035Label,
  keyOf,
  namespaceOf,
  newControllerRef,
  portKeyOf,
  services,
  wellKnownLabels,
  type Endpoints,
  type EndpointSlice,
  type Service,
  type Stored,
} from '@naru/api';
import type { PlannedGateway } from './listeners.ts';
import { GATEWAY_GROUP, gateways, type Gateway } from './objects.ts';
import { isInternal } from './restriction.ts';

/** The managed-by label value that keeps the cluster's EndpointSlice controllers away from these slices. */
export const MANAGED_BY = addonNames.gateway.managedBy;
const MANAGED_BY_LABEL = 'app.kubernetes.io/managed-by';
/** Informer options that select the Endpoints of Gateways. */
export const ownEndpoints = { labelSelector: `${MANAGED_BY_LABEL}=${MANAGED_BY}` };
const GATEWAY_NAME_LABEL = `${GATEWAY_GROUP}/gateway-name`;
/** Lists the keys that were copied from `spec.infrastructure`, so that they can be removed again. */
const COPIED_KEYS_ANNOTATION = 'naru.dev/infrastructure-keys';
const LABEL_LENGTH_MAX = 63;

/** A port of a Gateway's own address. */
export interface GatewayPort {
  /** The name of the Service port, such as `https-443`. */
  readonly name: string;
  readonly port: number;
  readonly isEncrypted: boolean;
}

/** Where a redirect to HTTPS leads. */
export const standardHttpsPort: GatewayPort = { name: 'https-443', port: 443, isEncrypted: true };

export function portsOf({ listeners }: PlannedGateway): readonly GatewayPort[] {
  const ports = listeners
    .filter(({ isDedicated }) => isDedicated)
    .map(({ listener: { protocol, port } }) => ({
      name: `${protocol.toLowerCase()}-${port}`,
      port,
      isEncrypted: protocol === 'HTTPS',
    }));
  return [...new Map(ports.map((each) => [each.port, each])).values()];
}

/** `NAME-naru`, and a name derived from the Gateway's UID in case that one is invalid or belongs to another Service. */
export function serviceNamesOf(gateway: Stored<Gateway>): readonly string[] {
  const { name } = gateway.metadata;
  const { serviceSuffix } = addonNames.gateway;
  const suffix = `${serviceSuffix}-${uidSuffix(gateway)}`;
  const stem = name.replaceAll('.', '-').replace(/^(?=\d)/u, 'gateway-');
  const names = [name + serviceSuffix, stem.slice(0, LABEL_LENGTH_MAX - suffix.length) + suffix];
  return names.filter((each) => isDns1035Label(each).length === 0);
}

/** The Services that a Gateway controls; the first is the one in use. */
export const ownedServicesOf = (
  gateway: Stored<Gateway>,
  cache: { get(namespace: string, name: string): Stored<Service> | undefined },
): readonly Stored<Service>[] =>
  serviceNamesOf(gateway)
    .flatMap((name) => cache.get(namespaceOf(gateway), name) ?? [])
    .filter((each) => isControlledBy(each, gateway));

export const slicePrefixOf = (service: Stored<Service>): string => `${service.metadata.name}-${uidSuffix(service)}`;

const uidSuffix = ({ metadata }: Stored): string => metadata.uid.replaceAll(/[^a-z\d]/gu, '').slice(-8);

/** The key of the Gateway that controls a Service. */
export function gatewayKeyOf(service: Service): string | undefined {
  const owner = controllerOf(service);
  const isGateway = owner?.kind === gateways.kind && owner.apiVersion.startsWith(`${GATEWAY_GROUP}/`);
  return isGateway ? `${namespaceOf(service)}/${owner.name}` : undefined;
}

/** Whether a Service belongs to a deleted Gateway of the same name, so that the garbage collector is about to free its name. */
export function isOfPredecessor(service: Service, gateway: Gateway): boolean {
  return (
    gatewayKeyOf(service) === `${namespaceOf(gateway)}/${gateway.metadata.name}` && !isControlledBy(service, gateway)
  );
}

export function newService(gateway: Gateway, name: string, proxyAddress: string): Service {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace: namespaceOf(gateway), ownerReferences: [newControllerRef(gateway, gateways)] },
    spec: { ipFamilies: [familyOf(proxyAddress)] },
  };
}

/**
 * Sets the fields that the Gateway determines. Others, such as node ports, are kept; the API server drops those that a new type
 * does not have.
 */
export function withGatewayFields<T extends Service>(
  service: T,
  planned: PlannedGateway,
  { isOnNode }: { readonly isOnNode: boolean },
): T {
  const { metadata, spec: { selector: _selector, loadBalancerIP: _address, loadBalancerSourceRanges, ...spec } = {} } =
    service;
  const { name } = planned.gateway.metadata;
  const { labels = {}, annotations = {} } = planned.gateway.spec.infrastructure ?? {};
  const [loadBalancerIP] = planned.requestedAddresses;
  const stale = new Set([
    COPIED_KEYS_ANNOTATION,
    INGRESS_PORTS_ANNOTATION,
    ...(metadata.annotations?.[COPIED_KEYS_ANNOTATION]?.split(',') ?? []),
  ]);
  const kept = (map: Readonly<Record<string, string>> = {}): Record<string, string> =>
    Object.fromEntries(Object.entries(map).filter(([key]) => !stale.has(key)));
  const copied = Object.keys({ ...labels, ...annotations }).toSorted();
  const shared = planned.listeners
    .filter((each) => each.isShared && each.isDedicated)
    .map(({ listener: { port } }) => portKeyOf({ port }));
  return {
    ...service,
    metadata: {
      ...metadata,
      labels: {
        ...kept(metadata.labels),
        ...labels,
        ...(name.length <= LABEL_LENGTH_MAX ? { [GATEWAY_NAME_LABEL]: name } : {}),
        [MANAGED_BY_LABEL]: MANAGED_BY,
      },
      annotations: {
        ...kept(metadata.annotations),
        ...annotations,
        [COPIED_KEYS_ANNOTATION]: copied.join(','),
        ...(shared.length > 0 && { [INGRESS_PORTS_ANNOTATION]: [...new Set(shared)].join() }),
      },
    },
    spec: {
      ...spec,
      ...(isInternal(planned.gateway)
        ? { type: 'ClusterIP' }
        : {
            type: 'LoadBalancer',
            // Only a machine with a proxy then takes the address, so the client's address survives and nothing is forwarded.
            ...(isOnNode && { externalTrafficPolicy: spec.externalTrafficPolicy ?? 'Local' }),
            ...(loadBalancerIP === undefined ? {} : { loadBalancerIP }),
            ...(loadBalancerSourceRanges && { loadBalancerSourceRanges }),
          }),
      ports: portsOf(planned).map((each) => ({
        ...spec.ports?.find(({ port }) => port === each.port),
        name: each.name,
        port: each.port,
        protocol: 'TCP',
      })),
    },
  };
}

/** The proxies' slices as an Endpoints object, which clients such as Knative still read. */
export function newEndpoints(service: Stored<Service>, slices: readonly EndpointSlice[]): Endpoints {
  const { name } = service.metadata;
  const subsets = slices
    .filter(
      ({ metadata, ports }) =>
        metadata.labels?.[wellKnownLabels.endpointSliceManagedBy] === MANAGED_BY && ports?.length,
    )
    .toSorted((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1))
    .map(({ endpoints, ports }) => ({
      addresses: (endpoints ?? []).flatMap(({ addresses }) => addresses.map((ip) => ({ ip }))),
      ports: (ports ?? []).map(({ name: portName = '', port = 0 }) => ({ name: portName, port, protocol: 'TCP' })),
    }));
  const labels = { [MANAGED_BY_LABEL]: MANAGED_BY, [wellKnownLabels.skipMirror]: 'true' };
  const ownerReferences = [newControllerRef(service, services)];
  return {
    apiVersion: 'v1',
    kind: 'Endpoints',
    metadata: { name, namespace: namespaceOf(service), labels, ownerReferences },
    ...(subsets.length === 0 ? {} : { subsets }),
  };
}

export const addressOf = ({ spec, status }: Service): string | undefined =>
  spec?.type === 'ClusterIP' ? spec.clusterIP : status?.loadBalancer?.ingress?.find(({ ip }) => ip !== undefined)?.ip;

/** The message of a programmed Gateway. Node ports also work where a port below 1024 cannot be bound. */
export function describeService({ metadata, spec }: Service): string {
  const ports = (spec?.ports ?? []).flatMap(({ port, nodePort }) =>
    nodePort === undefined ? [] : [`; port ${port} is also on node port ${nodePort}`],
  );
  return `served through Service ${metadata.name}${ports.join('')}`;
}
