import { wellKnownLabels, type EndpointSlice, type Service } from '@naru/api';
import { dnsService } from './cluster-names.ts';

/** The ClusterIP of the kube-dns Service, and the endpoint address and port of this server. */
export interface Publication {
  readonly clusterIP: string;
  readonly address: string;
  readonly port: number;
}

type PublicationAction =
  | { readonly kind: 'none' | 'deleteSlice' }
  | { readonly kind: 'createService'; readonly service: Service }
  | { readonly kind: 'createSlice' | 'updateSlice'; readonly slice: EndpointSlice };

const DNS_PORT = 53;
const ports = [
  { name: 'dns', protocol: 'UDP' },
  { name: 'dns-tcp', protocol: 'TCP' },
] as const;
/** The managed-by label value that keeps the cluster's EndpointSlice controllers away from this slice. */
const MANAGED_BY = 'cluster-dns.naru.dev';

/**
 * The next action that points the kube-dns Service at this server. A Service with a selector is left to the pods that it selects.
 */
export function planPublication(
  { service, slice }: { readonly service: Service | undefined; readonly slice: EndpointSlice | undefined },
  publication: Publication,
): PublicationAction {
  if (service === undefined) return { kind: 'createService', service: newService(publication.clusterIP) };
  if (Object.keys(service.spec?.selector ?? {}).length > 0)
    return { kind: slice === undefined ? 'none' : 'deleteSlice' };
  const wanted = newSlice(publication);
  if (slice === undefined) return { kind: 'createSlice', slice: wanted };
  const isSame =
    slice.endpoints?.length === 1 &&
    slice.endpoints[0]?.addresses[0] === publication.address &&
    slice.ports?.length === ports.length &&
    slice.ports.every(({ port }) => port === publication.port);
  if (isSame) return { kind: 'none' };
  // addressType is immutable, so a change of IP family requires recreating the slice.
  if (slice.addressType !== wanted.addressType) return { kind: 'deleteSlice' };
  return { kind: 'updateSlice', slice: { ...wanted, metadata: { ...slice.metadata, ...wanted.metadata } } };
}

const labels = { 'k8s-app': 'kube-dns' } as const;

function newService(clusterIP: string): Service {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: {
      ...dnsService,
      // Tools discover the cluster DNS by these labels, which match upstream's manifests.
      labels: { ...labels, 'kubernetes.io/cluster-service': 'true', 'kubernetes.io/name': 'CoreDNS' },
    },
    spec: { clusterIP, ports: ports.map((port) => ({ ...port, port: DNS_PORT })) },
  };
}

function newSlice({ address, port }: Publication): EndpointSlice {
  return {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: {
      ...dnsService,
      labels: {
        ...labels,
        [wellKnownLabels.serviceName]: dnsService.name,
        [wellKnownLabels.endpointSliceManagedBy]: MANAGED_BY,
      },
    },
    addressType: address.includes(':') ? 'IPv6' : 'IPv4',
    endpoints: [{ addresses: [address], conditions: { ready: true } }],
    ports: ports.map((each) => ({ ...each, port })),
  };
}
