/**
 * The addresses and resource names of a cluster with container nodes. Pure: everything derives from the port base, so that
 * clusters on one host do not collide.
 *
 * Each node is a network namespace. A bridge in a separate namespace connects the nodes and the host, which therefore reaches
 * nodes and pods directly. By default the nodes have no route to any other network.
 */
import { PORTS_PER_CLUSTER } from './ports.ts';

export interface ContainerNode {
  readonly name: string;
  readonly namespace: string;
  readonly address: string;
  /** The name of the bridge interface for the node's pods. */
  readonly bridge: string;
  /** The parent cgroup of the node's pods. */
  readonly cgroup: string;
  /** The directory for containerd's socket and for state that does not survive a reboot. */
  readonly runFolder: string;
}

export interface ContainerNetwork {
  /** The network namespace that contains the bridge. */
  readonly switchNamespace: string;
  /** The host's veth interface to the bridge. Its address is `hostAddress`. */
  readonly hostInterface: string;
  readonly hostAddress: string;
  /** A second address of `hostInterface`. Only the ingress uses it, so NetworkPolicies can tell it from the host's other programs. */
  readonly ingressAddress: string;
  readonly nodeCidr: string;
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

/** The resolv.conf of the kubelets in a cluster without egress. */
export const resolvConfOf = ({ runFolder }: ContainerNetwork): string => `${runFolder}/resolv.conf`;

/** The number of disjoint address blocks, and so of clusters that can share a host. */
const BLOCKS = 62;
const DEFAULT_BLOCK = 64;
/** Nodes share one /24, whose last two addresses belong to the host. */
export const CONTAINER_NODES_MAX = 250;

/** The number of a cluster's address block; 0 for the default port base. */
export const addressBlockOf = (portBase: number): number =>
  (Math.floor(portBase / PORTS_PER_CLUSTER) + BLOCKS - (DEFAULT_BLOCK % BLOCKS)) % BLOCKS;

export function containerNetwork(options: { readonly portBase: number; readonly nodes: number }): ContainerNetwork {
  const { portBase, nodes } = options;
  const block = addressBlockOf(portBase);
  const prefix = `naru-${portBase}`;
  const podBlock = 244 - block;
  return {
    switchNamespace: `${prefix}-switch`,
    hostInterface: prefix,
    hostAddress: `172.30.${block}.254`,
    ingressAddress: `172.30.${block}.253`,
    nodeCidr: `172.30.${block}.0/24`,
    podCidr: `10.${podBlock}.0.0/16`,
    serviceCidr: `10.${96 + block}.0.0/16`,
    loadBalancerCidr: `10.160.${4 * block}.0/22`,
    kubernetesServiceIp: `10.${96 + block}.0.1`,
    dnsServiceIp: `10.${96 + block}.0.10`,
    cgroup: `/${prefix}`,
    runFolder: `/run/${prefix}`,
    nodes: Array.from({ length: nodes }, (_, i) => ({
      name: `node-${i + 1}`,
      namespace: `${prefix}-node-${i + 1}`,
      address: `172.30.${block}.${i + 1}`,
      bridge: 'cni0',
      cgroup: `/${prefix}/node-${i + 1}`,
      runFolder: `/run/${prefix}/node-${i + 1}`,
    })),
  };
}
