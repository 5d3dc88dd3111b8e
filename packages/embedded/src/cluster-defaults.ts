/** The settings that an embedded cluster shares with `naru up`. This module imports no component. */
import { addressAt, parseCidrs, type IpFamilyName } from '@naru/api';

export const LOOPBACK = '127.0.0.1';

export const ipFamilyModes = ['ipv4', 'ipv6', 'dual'] as const;
export type IpFamilyMode = (typeof ipFamilyModes)[number];

const familiesByMode = { ipv4: ['IPv4'], ipv6: ['IPv6'], dual: ['IPv4', 'IPv6'] } as const;

/** A cluster's IP families, the primary one first. */
export const familiesOf = (mode: IpFamilyMode = 'ipv4'): readonly IpFamilyName[] => familiesByMode[mode];

/** The dual-stack list of the values for a cluster's families. */
export const inFamilies = (mode: IpFamilyMode | undefined, values: Readonly<Record<IpFamilyName, string>>): string =>
  familiesOf(mode)
    .map((family) => values[family])
    .join();

/** By convention, the `kubernetes` Service has the first address of the primary Service CIDR, and the DNS Service the tenth. */
export function wellKnownServiceIps(serviceCidr: string): Record<'kubernetesServiceIp' | 'dnsServiceIp', string> {
  const at = (offset: number): string => parseCidrs(serviceCidr).map((cidr) => addressAt(cidr, offset))[0] ?? '';
  return { kubernetesServiceIp: at(1), dnsServiceIp: at(10) };
}

/** The IPs of hollow nodes that share a process. IPv6 has only one loopback address. */
export const hollowNodeIps = (mode: IpFamilyMode | undefined, address = LOOPBACK): string =>
  inFamilies(mode, { IPv4: address, IPv6: '::1' });

export const nodeName = (i: number): string => `node-${i}`;

/** The prefix length of the cluster's pod CIDR. It is large because hollow nodes run many pods. */
export const POD_CIDR_BITS = 15;

/** The default pod capacity of a hollow node. The pod ranges hold 256 large nodes, and 5,000 others with a /24 each. */
export const hollowMaxPods = (nodes: number): number => (nodes <= 256 ? 5000 : 254);

/**
 * Where hollow nodes get their CIDRs once the pod range of 127.BLOCK.0.0/14 is full. It spans the blocks of other clusters, which
 * is no conflict, because hollow pods bind no address. Outside 127.0.0.0/8, a connection to a pod would leave the machine.
 */
export const overflowPodCidr = (block: number): string => (block < 128 ? '127.192.0.0/10' : '127.64.0.0/10');

/** The identity with which a process of hollow nodes watches the cluster, registers the Nodes and impersonates them. */
export const hollowNodesIdentity = { user: 'system:hollow-nodes', groups: ['system:masters'] } as const;

/**
 * The address ranges of a cluster without a network of its own, as dual-stack lists. The IPv4 ranges are within 127.BLOCK.0.0/14.
 * The IPv6 ranges, which only hollow nodes can have, are unique local addresses that nothing serves.
 */
export function loopbackRanges(block: number, mode?: IpFamilyMode) {
  const serviceCidr = inFamilies(mode, { IPv4: `127.${block + 1}.0.0/16`, IPv6: 'fd00:127:1::/112' });
  return {
    serviceCidr,
    // Within the nodes' /16, above the node addresses.
    loadBalancerCidr: inFamilies(mode, { IPv4: `127.${block}.240.0/20`, IPv6: 'fd00:127:3::/112' }),
    podCidr: inFamilies(mode, { IPv4: `127.${block + 2}.0.0/${POD_CIDR_BITS}`, IPv6: 'fd00:127:2::/48' }),
    kubernetesServiceIp: wellKnownServiceIps(serviceCidr).kubernetesServiceIp,
  };
}

export const DEFAULT_STORAGE_CLASS = 'standard';
export const defaultControllers: readonly string[] = ['*', 'bootstrapsigner', 'tokencleaner'];

/** The API server's flags that do not depend on files or addresses. */
export const apiserverPolicyFlags = {
  // Route to endpoints directly: a cluster without local nodes has no kube-proxy, so ClusterIPs are unreachable.
  'enable-aggregator-routing': 'true',
  // Node names do not resolve in DNS.
  'kubelet-preferred-address-types': 'InternalIP,Hostname',
  'service-account-issuer': 'https://kubernetes.default.svc.cluster.local',
  'authorization-mode': 'Node,RBAC',
  'enable-admission-plugins': 'NodeRestriction',
  'enable-bootstrap-token-auth': 'true',
} as const;
