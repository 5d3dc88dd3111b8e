/** Where the processes of a cluster run: addresses, ports and directories. `topology.ts` turns a placement into flags. Pure. */
import { join } from 'node:path';
import { LOOPBACK, loopbackRanges } from '@naru/embedded/cluster-defaults';
import type { ClusterSpec } from './cluster-spec.ts';
import { containerNetwork, type ContainerNetwork } from './container-network.ts';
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
  /** The addresses of the nodes that start with the cluster, excluding joined nodes. */
  readonly nodeAddresses: readonly string[];
  readonly expectsJoinedNodes: boolean;
  readonly serviceCidr: string;
  readonly podCidr: string;
  readonly loadBalancerCidr: string;
  /** The ClusterIP of the `kubernetes` Service: the first address of the Service CIDR. */
  readonly kubernetesServiceIp: string;
  /** The ClusterIP of the `kube-dns` Service: the tenth address of the Service CIDR. */
  readonly dnsServiceIp: string;
  /** The address at which pods reach the ingress. */
  readonly ingressAddress: string;
  /** Set if clients on the host reach the ingress through these forwarded ports of 127.0.0.1. */
  readonly publishedIngressPorts?: { readonly http: number; readonly https: number };
  /** The DNS server for pods of the process runtime. Default: cluster-dns's own address and port. */
  readonly podResolver?: string;
  readonly bindAddresses: Readonly<Record<'clusterDns' | 'ingress' | 'metricsServer' | 'health', string>> & {
    readonly apiserver: readonly string[];
  };
  /** The address that the API server advertises to pods. Default: its first bind address. */
  readonly advertiseAddress: string | undefined;
  /** The NodePort range to allocate from first, because Docker publishes only these ports. */
  readonly publishedNodePorts?: string;
  /**
   * The state directory of every store member and kubelet, if each has its own file system. By default each uses a subdirectory
   * of the data directory.
   */
  readonly volume?: string;
  /** Set if pods are on a separate network. An extra kube-proxy then connects the control plane to pods and Services. */
  readonly hostProxy: { readonly address: string; readonly ownsFirewall: boolean } | undefined;
}

export const LOOPBACK_BLOCKS = 62;

const blockOf = (portBase: number): number => 4 * (1 + (Math.floor(portBase / PORTS_PER_CLUSTER) % LOOPBACK_BLOCKS));

/** The address of all hollow nodes that share a process. */
export const sharedNodesAddress = (portBase: number): string => `127.${blockOf(portBase)}.238.1`;

/** The address ranges of a cluster whose pods are processes. All are within 127.BLOCK.0.0/14. */
export function loopbackNetwork(block: number, nodes: number) {
  return {
    nodeAddresses: Array.from({ length: nodes }, (_, i) => nodeAddress(block, i + 1)),
    ...loopbackRanges(block),
    ingressAddress: `127.${block}.239.1`,
    dnsServiceIp: `127.${block + 1}.0.10`,
  };
}

function nodeAddress(block: number, i: number): string {
  return `127.${block}.${Math.floor(i / 250)}.${(i % 250) + 1}`;
}

/** The address ranges of a cluster whose pods are containers. */
export function routedNetwork(network: ContainerNetwork): ReturnType<typeof loopbackNetwork> {
  const { nodes, serviceCidr, loadBalancerCidr, podCidr, kubernetesServiceIp, dnsServiceIp, ingressAddress } = network;
  const nodeAddresses = nodes.map(({ address }) => address);
  return { nodeAddresses, serviceCidr, loadBalancerCidr, podCidr, kubernetesServiceIp, dnsServiceIp, ingressAddress };
}

/** Container nodes and pods reach the host at `hostAddress`. */
function networkOf({
  nodes,
  options,
}: ClusterSpec): ReturnType<typeof loopbackNetwork> & { readonly hostAddress?: string } {
  const { portBase, machine } = options;
  if (nodes.kind === 'containerd') return { ...routedNetwork(nodes.network), hostAddress: nodes.network.hostAddress };
  if (nodes.kind !== 'host') return loopbackNetwork(blockOf(portBase), sharesProcess(options) ? 0 : options.nodes);
  const ranges = routedNetwork(containerNetwork({ portBase, nodes: 0 }));
  const { nodeIp } = nodes.node.options;
  return {
    ...ranges,
    nodeAddresses: [nodeIp],
    hostAddress: nodeIp,
    ingressAddress: machine?.address ?? ranges.ingressAddress,
  };
}

/** The placement of the processes that `naru up` runs on this machine. */
export function machinePlacement(spec: ClusterSpec): Placement {
  const { place, nodes, options } = spec;
  const { dataDir, portBase, listen } = options;
  const apiserverPort = portBase + portOffsets.apiserver;
  const { hostAddress, ...network } = networkOf(spec);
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
      apiserver:
        listen === ANY_ADDRESS
          ? [listen]
          : [...new Set([LOOPBACK, hostAddress, listen])].filter((each) => each !== undefined),
      clusterDns: hostAddress ?? LOOPBACK,
      ingress: listen === ANY_ADDRESS ? listen : LOOPBACK,
      metricsServer: LOOPBACK,
      health: LOOPBACK,
    },
    ...(place.kind === 'local' ? {} : { publishedIngressPorts }),
    ...(place.kind === 'docker' ? { publishedNodePorts: place.launcher.nodePorts } : {}),
    advertiseAddress: hostAddress,
    hostProxy: nodes.kind === 'containerd' ? { address: nodes.network.hostAddress, ownsFirewall: false } : undefined,
  };
}
