/** The LoadBalancer Service that a user creates to give the ingress one address for all machines. */
import { addonNames, familyOf, type EndpointSlice, type Service } from '@naru/api';
import { schemes, type Ports } from './model/route.ts';
import { standardPorts, type PublishedAddress } from './published-addresses.ts';

export const loadBalancerService = { namespace: 'kube-system', name: addonNames.ingress.loadBalancer } as const;

function specProblem({ spec = {} }: Service): string | undefined {
  if (spec.type !== 'LoadBalancer') return 'type must be LoadBalancer';
  if (spec.externalTrafficPolicy !== 'Local')
    return "externalTrafficPolicy must be Local, or source ranges would see a node's address instead of the client's";
  const ports = (spec.ports ?? []).map(({ protocol = 'TCP', port }) => `${port}/${protocol}`);
  return ports.toSorted().join() === '443/TCP,80/TCP' ? undefined : 'the ports must be 80 and 443, over TCP';
}

/**
 * The content of a proxy's EndpointSlice. On other ports than 80 and 443, its redirects would name ports that the Service lacks.
 * @param nodeName undefined if the proxy's host is no node, so that kube-proxy cannot preserve the client's address
 */
export function loadBalancerEndpoints(
  service: Service,
  {
    address,
    ports,
    nodeName,
  }: { readonly address: string; readonly ports: Ports; readonly nodeName: string | undefined },
): Pick<EndpointSlice, 'endpoints' | 'ports'> {
  const hasPorts = schemes.every((each) => ports[each] === standardPorts[each]);
  if (nodeName === undefined || !hasPorts || specProblem(service) !== undefined) return { endpoints: [], ports: [] };
  return {
    endpoints: [{ addresses: [address], conditions: { ready: true }, nodeName }],
    ports: (service.spec?.ports ?? []).map(({ name = '', port }) => ({ name, port, protocol: 'TCP' })),
  };
}

const hasEndpoints = ({ endpoints }: EndpointSlice): boolean => (endpoints ?? []).length > 0;

/** The Service's addresses that lead to a proxy. */
export const loadBalancerAddresses = (
  { status }: Service,
  slices: readonly EndpointSlice[],
): readonly PublishedAddress[] =>
  (status?.loadBalancer?.ingress ?? []).flatMap(({ ip }) =>
    ip !== undefined && slices.some((each) => each.addressType === familyOf(ip) && hasEndpoints(each))
      ? [{ ip, ports: standardPorts }]
      : [],
  );

/** Why the Service leads to no proxy. */
export function loadBalancerProblem(service: Service, slices: readonly EndpointSlice[]): string | undefined {
  const isUnserved = slices.length > 0 && !slices.some(hasEndpoints);
  const needs =
    'it needs a control-plane machine that is a node itself, as with --host-node, and has ports 80 and 443 free';
  return specProblem(service) ?? (isUnserved ? needs : undefined);
}
