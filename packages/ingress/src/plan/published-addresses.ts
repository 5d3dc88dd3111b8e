/** The addresses and ports that the proxy publishes in the status of Ingresses and in its own Service. */
import {
  addonNames,
  cidrContains,
  familyOf,
  findOfFamily,
  parseIp,
  type Cidr,
  type EndpointSlice,
  type Ingress,
  type Service,
} from '@naru/api';
import { schemes, type Ports, type Scheme } from './model/route.ts';

export const standardPorts = { http: 80, https: 443 } as const satisfies Ports;

export interface PublishedAddress {
  readonly ip: string;
  readonly ports: Ports;
}

type LoadBalancerStatus = NonNullable<NonNullable<Ingress['status']>['loadBalancer']>;

const entriesOf = (ports: Ports): { readonly name: Scheme; readonly port: number }[] =>
  schemes.flatMap((name) => (ports[name] === undefined ? [] : [{ name, port: ports[name] }]));

/** An address lists its ports, HTTP first, only if they are not 80 and 443, which clients assume. */
export function loadBalancerStatus(addresses: readonly PublishedAddress[]): LoadBalancerStatus {
  return {
    ingress: addresses.map(({ ip, ports }) => {
      const entries = entriesOf(ports);
      if (entries.every(({ name, port }) => port === standardPorts[name])) return { ip };
      return { ip, ports: entries.map(({ port }) => ({ port, protocol: 'TCP' })) };
    }),
  };
}

/** The source address for connections to a backend. Only pods are known to have a route back to the pod network address. */
export function sourceAddressFor(
  backendHost: string,
  own: readonly string[],
  podCidrs: readonly Cidr[],
): string | undefined {
  const ip = parseIp(backendHost);
  const isPod = ip !== undefined && podCidrs.some((cidr) => cidrContains(cidr, ip));
  return isPod ? findOfFamily(own, familyOf(backendHost)) : undefined;
}

/** The namespace and name of the proxy's Service, and of the Lease that lists its instances. */
export const ingressService = { namespace: 'kube-system', name: addonNames.ingress.service } as const;

const labels = { 'app.kubernetes.io/name': ingressService.name } as const;

/** The Service is headless, so that a userspace kube-proxy does not bind ports 80 and 443 for it. */
export function newIngressService(): Service {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { ...ingressService, labels },
    spec: { clusterIP: 'None', ports: entriesOf(standardPorts) },
  };
}

/** The labels of the proxy's EndpointSlices, by which NetworkPolicies select it. */
export const ingressSliceLabels = { ...labels, 'naru.dev/network-policy-peer': 'true' } as const;
export const INGRESS_MANAGED_BY = addonNames.ingress.managedBy;

export const slicePortsOf = (ports: Ports): NonNullable<EndpointSlice['ports']> =>
  entriesOf(ports).map((each) => ({ ...each, protocol: 'TCP' }));
