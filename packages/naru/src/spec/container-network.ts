/**
 * The addresses and resource names of a cluster with container nodes. Pure. The names and the default ranges derive from the
 * port base, so that clusters on one host do not collide.
 *
 * Each node is a network namespace. A bridge in a separate namespace connects the nodes and the host, which therefore reaches
 * nodes and pods directly. By default the nodes have no route to any other network. The bridge always carries IPv4, over which
 * the nodes reach the API server and registries.
 */
import {
  addressAt,
  familyOf,
  findOfFamily,
  formatCidr,
  maskedCidr,
  parseCidrs,
  splitDualStack,
  type Cidr,
} from '@naru/api';
import { familiesOf, inFamilies, wellKnownServiceIps } from '@naru/embedded/cluster-defaults';
import type { AddressRanges, ClusterOptions } from './options.ts';
import { PORTS_PER_CLUSTER } from './ports.ts';

export interface ContainerNode {
  readonly name: string;
  readonly namespace: string;
  /** The node's IPv4 address on the bridge. */
  readonly address: string;
  /** The name of the bridge interface for the node's pods. */
  readonly bridge: string;
  /** The parent cgroup of the node's pods. */
  readonly cgroup: string;
  /** The directory for containerd's socket and for state that does not survive a reboot. */
  readonly runFolder: string;
}

/** The addresses on the bridge in one IP family. */
export interface Link {
  readonly family: 'IPv4' | 'IPv6';
  readonly nodeCidr: string;
  /** The address of `hostInterface`. */
  readonly hostAddress: string;
  /** A second address of `hostInterface`. Only the ingress uses it, so NetworkPolicies can tell it from the host's other programs. */
  readonly ingressAddress: string;
  /** Further addresses of `hostInterface`, one for each API server. Empty if there is one server, or if the nodes leave no room. */
  readonly apiserverAddresses: readonly string[];
  readonly nodeAddresses: readonly string[];
  /** An address that no interface has. */
  readonly unusedAddress: string;
}

/** The fields that it has in common with a link are those of IPv4. */
export interface ContainerNetwork {
  /** The network namespace that contains the bridge. */
  readonly switchNamespace: string;
  /** The host's veth interface to the bridge. */
  readonly hostInterface: string;
  readonly hostAddress: string;
  readonly ingressAddress: string;
  readonly nodeCidr: string;
  /** IPv4 and, if the cluster has it, IPv6. The cluster's primary family comes first. */
  readonly links: readonly Link[];
  /** These three are dual-stack lists. */
  readonly podCidr: string;
  readonly serviceCidr: string;
  readonly loadBalancerCidr: string;
  /** The ClusterIP of the `kubernetes` Service: the first address of the Service CIDR. */
  readonly kubernetesServiceIp: string;
  /** The ClusterIP of the DNS Service: the tenth address of the Service CIDR. */
  readonly dnsServiceIp: string;
  /** The parent of the nodes' cgroups. */
  readonly cgroup: string;
  /** The parent of the nodes' run directories. */
  readonly runFolder: string;
  readonly nodes: readonly ContainerNode[];
}

/** The file to which `ip netns` binds a named network namespace. */
export const namespaceFile = (name: string): string => `/run/netns/${name}`;

/** The resolv.conf of the kubelets in a cluster without egress or without cluster-dns. */
export const resolvConfOf = ({ runFolder }: ContainerNetwork): string => `${runFolder}/resolv.conf`;

/** The number of disjoint address blocks, and so of clusters that can share a host. */
const BLOCKS = 62;
const DEFAULT_BLOCK = 64;
/** Nodes share one /24, whose last two addresses belong to the host. */
export const CONTAINER_NODES_MAX = 250;

/** The number of a cluster's address block; 0 for the default port base. */
export const addressBlockOf = (portBase: number): number =>
  (Math.floor(portBase / PORTS_PER_CLUSTER) + BLOCKS - (DEFAULT_BLOCK % BLOCKS)) % BLOCKS;

const HOST_OFFSET = 254;
const INGRESS_OFFSET = 253;
const UNUSED_OFFSET = 252;
/** The API servers count down from here. */
const APISERVER_OFFSET = 251;

export type NetworkOptions = Pick<ClusterOptions, 'portBase' | 'nodes' | 'ipFamily'> &
  Partial<Pick<ClusterOptions, 'apiservers'>> &
  AddressRanges;

/** The CIDRs of `defaults`, each replaced by the chosen one of its family. Both are dual-stack lists. */
const chosenOr = (chosen: string | undefined, defaults: string): Cidr[] =>
  parseCidrs(defaults).map((cidr) =>
    maskedCidr(parseCidrs(chosen ?? '').find(({ family }) => family === cidr.family) ?? cidr),
  );

function linkOf(family: Link['family'], { portBase, nodes, nodeCidr, apiservers = 1 }: NetworkOptions): Link {
  const block = addressBlockOf(portBase);
  const cidrs = chosenOr(nodeCidr, { IPv4: `172.30.${block}.0/24`, IPv6: `fd00:172:30:${block}::/64` }[family]);
  const at = (offset: number): string => cidrs.map((cidr) => addressAt(cidr, offset)).join();
  const servers = apiservers > 1 && nodes + apiservers <= APISERVER_OFFSET ? apiservers : 0;
  return {
    family,
    nodeCidr: cidrs.map(formatCidr).join(),
    hostAddress: at(HOST_OFFSET),
    ingressAddress: at(INGRESS_OFFSET),
    unusedAddress: at(UNUSED_OFFSET),
    apiserverAddresses: Array.from({ length: servers }, (_, i) => at(APISERVER_OFFSET - i)),
    nodeAddresses: Array.from({ length: nodes }, (_, i) => at(i + 1)),
  };
}

/** The IPv6 ranges are unique local addresses, whose digits mirror those of the IPv4 ranges. */
export function containerNetwork(options: NetworkOptions): ContainerNetwork {
  const { portBase, ipFamily } = options;
  const block = addressBlockOf(portBase);
  const prefix = `naru-${portBase}`;
  const ranges = (chosen: string | undefined, IPv4: string, IPv6: string): string =>
    chosenOr(chosen, inFamilies(ipFamily, { IPv4, IPv6 })).map(formatCidr).join();
  const serviceCidr = ranges(options.serviceCidr, `10.${96 + block}.0.0/16`, `fd00:10:${96 + block}::/112`);
  const { hostAddress, ingressAddress, nodeCidr, nodeAddresses } = linkOf('IPv4', options);
  return {
    switchNamespace: `${prefix}-switch`,
    hostInterface: prefix,
    hostAddress,
    ingressAddress,
    nodeCidr,
    links: [...new Set([...familiesOf(ipFamily), 'IPv4' as const])].map((family) => linkOf(family, options)),
    podCidr: ranges(options.podCidr, `10.${244 - block}.0.0/16`, `fd00:10:${244 - block}::/56`),
    serviceCidr,
    loadBalancerCidr: ranges(options.loadBalancerCidr, `10.160.${4 * block}.0/22`, `fd00:10:160:${block}::/112`),
    ...wellKnownServiceIps(serviceCidr),
    cgroup: `/${prefix}`,
    runFolder: `/run/${prefix}`,
    nodes: nodeAddresses.map((address, i) => ({
      name: `node-${i + 1}`,
      namespace: `${prefix}-node-${i + 1}`,
      address,
      bridge: 'cni0',
      cgroup: `/${prefix}/node-${i + 1}`,
      runFolder: `/run/${prefix}/node-${i + 1}`,
    })),
  };
}

/** Those of a machine's addresses that are in the cluster's families, as a dual-stack list. */
export function inClusterFamilies(
  { podCidr }: Pick<ContainerNetwork, 'podCidr'>,
  addresses: readonly (string | undefined)[],
): string {
  const known = addresses.filter((each) => each !== undefined);
  return splitDualStack(podCidr)
    .flatMap((cidr) => findOfFamily(known, familyOf(cidr)) ?? [])
    .join();
}

/** The first element of a dual-stack list. */
export const primaryOf = (list: string): string => splitDualStack(list)[0] ?? '';

/** The cluster network settings that a joining node needs. The CIDRs are dual-stack lists. */
export type ClusterNetwork = Readonly<
  Record<'podCidr' | 'serviceCidr' | 'loadBalancerCidr' | 'dnsServiceIp', string>
> & {
  /** The CIDR of the container nodes on the control-plane host; undefined if there are none. */
  readonly nodeCidr?: string;
  /** The address of the machine that hosts `nodeCidr`. Default: the address of the server that the node joined. */
  readonly nodeGateway?: string;
  /** `none` if the user's network plugin connects the pods. */
  readonly cni?: ClusterOptions['cni'];
};

export function sharedNetwork(options: Omit<NetworkOptions, 'nodes'>) {
  const { podCidr, serviceCidr, loadBalancerCidr, dnsServiceIp, links } = containerNetwork({ ...options, nodes: 0 });
  const nodeCidr = links.map((each) => each.nodeCidr).join();
  return { podCidr, serviceCidr, loadBalancerCidr, nodeCidr, dnsServiceIp };
}

/** The host's address in the cluster's primary family, at which pods reach cluster-dns. */
export const primaryHostAddress = ({ links, hostAddress }: ContainerNetwork): string =>
  links[0]?.hostAddress ?? hostAddress;
