/** The arguments of `ip` and the routes that container nodes and a node in the host's network have in common. */
import { familyOf, findOfFamily, splitDualStack } from '@naru/api';
import type { ContainerNetwork, Link } from '../../spec/container-network.ts';

/** The CIDRs of ClusterIPs and LoadBalancer IPs. */
export const serviceRanges = (network: Pick<ContainerNetwork, 'serviceCidr' | 'loadBalancerCidr'>): readonly string[] =>
  [network.serviceCidr, network.loadBalancerCidr].flatMap((list) => splitDualStack(list));

/** Pairs each CIDR with the address of its family, and leaves out those that have none. */
export function withAddressOfFamily(
  cidrs: readonly string[],
  addresses: readonly string[],
): (readonly [string, string])[] {
  return cidrs.flatMap((cidr) => {
    const address = findOfFamily(addresses, familyOf(cidr));
    return address === undefined ? [] : [[cidr, address] as const];
  });
}

/** Adds an address, such as `10.0.0.1/24`. Duplicate address detection would keep an IPv6 address unusable for a second. */
export const addAddress = (address: string, device: string): readonly string[] => [
  'address',
  'replace',
  address,
  'dev',
  device,
  ...(familyOf(address) === 'IPv6' ? ['nodad'] : []),
];

/**
 * Gives the host its addresses of a link. Only `hostAddress` may be the default source address: in IPv4 that is the first one, and
 * in IPv6 one that is not deprecated.
 */
export function addHostAddresses(
  link: Link,
  device: string,
  toCidr: (address: string) => string,
): readonly (readonly string[])[] {
  const deprecated = link.family === 'IPv6' ? ['preferred_lft', '0'] : [];
  return [
    addAddress(toCidr(link.hostAddress), device),
    ...[link.ingressAddress, ...link.apiserverAddresses].map((each) => [
      ...addAddress(toCidr(each), device),
      ...deprecated,
    ]),
  ];
}
