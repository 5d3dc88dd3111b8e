/** Where the processes of a cluster run: addresses, ports and directories. `topology.ts` turns a placement into flags. Pure. */
import { join } from 'node:path';
import { hollowNodeIps, LOOPBACK, loopbackRanges, wellKnownServiceIps } from '@naru/embedded/cluster-defaults';
import type { ClusterSpec } from './cluster-spec.ts';
import { containerNetwork, inClusterFamilies, type ContainerNetwork, type Link } from './container-network.ts';
import { nodeIpsOf } from './host-node.ts';
import type { ClusterOptions } from './options.ts';
import { ANY_ADDRESS, portOffsets, PORTS_PER_CLUSTER } from './ports.ts';
import { sharesProcess } from './shared-nodes.ts';

export interface Placement extends ClusterSpec {
  /** Directory of the certificates. */
  readonly pki: string;
  readonly apiserverPort: number;
  /** The port of the first API server's own metrics. Default: they are served only on `apiserverPort`. */
  readonly apiserverMetricsPort?: number;
  /** The URL at which the CLI reaches the API server. */
  readonly server: string;
  /** URL of the API in the components' kubeconfigs. */
  readonly componentServer: string;
  /** Directory of the store's record (`store/store-record.ts`). */
  readonly recordDir: string;
  /** The IPs of each node that starts with the cluster, excluding joined nodes. This and the CIDRs are dual-stack lists. */
  readonly nodeAddresses: readonly string[];
  readonly expectsJoinedNodes: boolean;
  readonly serviceCidr: string;
  readonly podCidr: string;
  readonly loadBalancerCidr: string;
  /** The ClusterIP of the `kubernetes` Service: the first address of the Service CIDR. */
  readonly kubernetesServiceIp: string;
  /** The ClusterIP of the `kube-dns` Service: the tenth address of the Service CIDR. */
  readonly dnsServiceIp: string;
  /** The addresses at which pods reach the ingress, as a dual-stack list. */
  readonly ingressAddress: string;
  /** Set if clients on the host reach the ingress through these forwarded ports of 127.0.0.1. */
  readonly publishedIngressPorts?: { readonly http: number; readonly https: number };
  /** The DNS server for pods of the process runtime. Default: cluster-dns's own address and port. */
  readonly podResolver?: string;
  /** `clusterDns` is a dual-stack list. */
  readonly bindAddresses: Readonly<Record<'clusterDns' | 'ingress' | 'metricsServer' | 'health', string>> & {
    readonly apiserver: readonly string[];
  };
  /** The address that the API server advertises to pods. Default: its first bind address. */
  readonly advertiseAddress: string | undefined;
  /** An address for each API server to advertise instead, so that a scraper can tell the servers apart. */
  readonly apiserverAddresses?: readonly string[];
  /** The NodePort range to allocate from first, because Docker publishes only these ports. */
  readonly publishedNodePorts?: string;
  /**
   * The state directory of every store member and kubelet, if each has its own file system. By default each uses a subdirectory
   * of the data directory.
   */
  readonly volume?: string;
  /** Set if pods are on a separate network. An extra kube-proxy then connects the control plane to pods and Services. */
  readonly hostProxy:
    | { readonly address: string; readonly ipv6Address?: string | undefined; readonly ownsFirewall: boolean }
    | undefined;
}

export const LOOPBACK_BLOCKS = 62;

export const blockOf = (portBase: number): number =>
  4 * (1 + (Math.floor(portBase / PORTS_PER_CLUSTER) % LOOPBACK_BLOCKS));

/** The address of all hollow nodes that share a process. */
export const sharedNodesAddress = ({ portBase, portable }: Pick<ClusterOptions, 'portBase' | 'portable'>): string =>
  portable === true ? LOOPBACK : `127.${blockOf(portBase)}.238.1`;

/** The address ranges of a cluster whose pods are processes or hollow. */
export function loopbackNetwork(block: number, nodes: number, ipFamily?: ClusterOptions['ipFamily']) {
  const ranges = loopbackRanges(block, ipFamily);
  return {
    nodeAddresses: Array.from({ length: nodes }, (_, i) => nodeAddress(block, i + 1)),
    ...ranges,
    ingressAddress: `127.${block}.239.1`,
    ...wellKnownServiceIps(ranges.serviceCidr),
  };
}

function nodeAddress(block: number, i: number): string {
  return `127.${block}.${Math.floor(i / 250)}.${(i % 250) + 1}`;
}

/** The address ranges of a cluster whose pods are containers. */
export function routedNetwork(network: ContainerNetwork): ReturnType<typeof loopbackNetwork> {
  const { nodes, links, serviceCidr, loadBalancerCidr, podCidr, kubernetesServiceIp, dnsServiceIp } = network;
  const ofLinks = (pick: (link: Link) => string | undefined): string => inClusterFamilies(network, links.map(pick));
  const nodeAddresses = nodes.map((_, i) => ofLinks((link) => link.nodeAddresses[i]));
  const ingressAddress = ofLinks((link) => link.ingressAddress);
  return { nodeAddresses, serviceCidr, loadBalancerCidr, podCidr, kubernetesServiceIp, dnsServiceIp, ingressAddress };
}

/** Container nodes reach the host at `hostAddress`, and pods also at `hostIpv6`. */
function networkOf({ nodes, options }: ClusterSpec): ReturnType<typeof loopbackNetwork> & {
  readonly hostAddress?: string;
  readonly hostIpv6?: string | undefined;
} {
  const { portBase, machine, ipFamily } = options;
  if (nodes.kind === 'containerd') {
    const { hostAddress, links } = nodes.network;
    const hostIpv6 = links.find(({ family }) => family === 'IPv6')?.hostAddress;
    return { ...routedNetwork(nodes.network), hostAddress, hostIpv6 };
  }
  if (nodes.kind !== 'host') {
    const network = loopbackNetwork(blockOf(portBase), sharesProcess(options) ? 0 : options.nodes, ipFamily);
    return {
      ...network,
      ...(options.portable === true && { nodeAddresses: network.nodeAddresses.map(() => LOOPBACK) }),
      hostIpv6: ipFamily === 'ipv6' ? hollowNodeIps(ipFamily) : undefined,
    };
  }
  const ranges = routedNetwork(containerNetwork({ ...options, nodes: 0 }));
  const nodeIps = nodeIpsOf(nodes.node.options);
  return {
    ...ranges,
    nodeAddresses: [nodeIps],
    hostAddress: nodes.node.options.nodeIp,
    hostIpv6: nodes.node.options.nodeIpv6,
    ingressAddress: machine === undefined ? ranges.ingressAddress : nodeIps,
  };
}

function apiserverAddressesOf({ nodes, options }: ClusterSpec): readonly string[] {
  const { apiservers, portBase, ipFamily, extraConfig = [] } = options;
  if (extraConfig.some((each) => /^apiserver\.(?:bind|advertise)-address=/u.test(each))) return [];
  if (nodes.kind === 'containerd') return nodes.network.links[0]?.apiserverAddresses ?? [];
  if (nodes.kind === 'host') return nodes.node.localInterface?.links[0]?.apiserverAddresses ?? [];
  // IPv6 has only one loopback address.
  if (apiservers === 1 || ipFamily === 'ipv6') return [];
  return Array.from({ length: apiservers }, (_, i) => `127.${blockOf(portBase)}.236.${i + 1}`);
}

/** The placement of the processes that `naru up` runs on this machine. */
export function machinePlacement(spec: ClusterSpec): Placement {
  const { place, nodes, options } = spec;
  const { dataDir, portBase, listen } = options;
  const apiserverPort = portBase + portOffsets.apiserver;
  const { hostAddress, hostIpv6, ...network } = networkOf(spec);
  const advertiseAddress = options.ipFamily === 'ipv6' ? hostIpv6 : hostAddress;
  const distinct = (...all: readonly (string | undefined)[]): string[] => [
    ...new Set(all.filter((each) => each !== undefined)),
  ];
  const publishedIngressPorts = {
    http: portBase + portOffsets.ingressHttp,
    https: portBase + portOffsets.ingressHttps,
  };
  return {
    ...spec,
    ...network,
    pki: join(dataDir, 'pki'),
    apiserverPort,
    apiserverMetricsPort: portBase + portOffsets.apiserverMetrics,
    server: `https://${LOOPBACK}:${apiserverPort}`,
    componentServer: `https://${hostAddress ?? LOOPBACK}:${apiserverPort}`,
    recordDir: join(dataDir, 'store'),
    expectsJoinedNodes: hostAddress !== undefined && listen !== undefined,
    bindAddresses: {
      apiserver: distinct(...(listen === ANY_ADDRESS ? [listen] : [LOOPBACK, hostAddress, listen]), hostIpv6),
      clusterDns: distinct(advertiseAddress, hostAddress ?? LOOPBACK).join(),
      ingress: listen === ANY_ADDRESS ? listen : LOOPBACK,
      metricsServer: LOOPBACK,
      health: LOOPBACK,
    },
    ...(place.kind === 'local' ? {} : { publishedIngressPorts }),
    ...(place.kind === 'docker' ? { publishedNodePorts: place.launcher.nodePorts } : {}),
    advertiseAddress,
    apiserverAddresses: apiserverAddressesOf(spec),
    hostProxy:
      nodes.kind === 'containerd'
        ? { address: nodes.network.hostAddress, ipv6Address: hostIpv6, ownsFirewall: false }
        : undefined,
  };
}
