/** Where the processes of a cluster run: addresses, ports and directories. `topology.ts` turns a placement into flags. Pure. */
import { join } from 'node:path';
import { describeHostNode, type LocalHostNode } from './host-runtime/host-node.ts';
import { containerNetwork, type ContainerNetwork } from './machine/container-network.ts';
import type { ClusterOptions } from './topology.ts';

/** Ports of one cluster, relative to its port base. Store member I uses `kv + 2 * (I - 1)` for clients and the next for peers. */
export const portOffsets = {
  metricsServer: 0,
  metricsServerHealth: 1,
  ingressHealth: 2,
  apiserver: 3,
  controllerManager: 4,
  scheduler: 5,
  clusterDns: 6,
  clusterDnsHealth: 7,
  ingressHttp: 8,
  ingressHttps: 9,
  kv: 10,
  dashboard: 30,
} as const;

export const LOOPBACK = '127.0.0.1';
export const ANY_ADDRESS = '0.0.0.0';
/** The prefix length of the cluster's pod CIDR. It is large because hollow nodes run many pods. */
export const POD_CIDR_BITS = 15;

export interface StoreMember {
  readonly name: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  readonly listenClientUrl: string;
  readonly listenPeerUrl: string;
  /** Serves /health and /metrics without TLS. */
  readonly metricsUrl?: string;
}

export interface Placement {
  readonly options: ClusterOptions;
  /** Directory of the certificates. */
  readonly pki: string;
  readonly apiserverPort: number;
  /** The URL at which the CLI reaches the API server. */
  readonly server: string;
  /** URL of the API in the components' kubeconfigs. */
  readonly componentServer: string;
  readonly members: readonly StoreMember[];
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
  /** Set if the nodes are network namespaces on this host. */
  readonly containers: ContainerNetwork | undefined;
  /** Set if this host itself is the only node, and uses a runtime that it already runs. */
  readonly hostNode?: LocalHostNode | undefined;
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

/** Clusters whose port bases differ by a multiple of 100 below 6,200 get different blocks of 127.0.0.0/8. */
const PORTS_PER_CLUSTER = 100;
const LOOPBACK_BLOCKS = 62;

/** The address ranges of a cluster whose pods are processes. All are within 127.BLOCK.0.0/14. */
export function loopbackNetwork(block: number, nodes: number) {
  return {
    nodeAddresses: Array.from({ length: nodes }, (_, i) => nodeAddress(block, i + 1)),
    serviceCidr: `127.${block + 1}.0.0/16`,
    // Within the nodes' /16, above the node addresses.
    loadBalancerCidr: `127.${block}.240.0/20`,
    ingressAddress: `127.${block}.239.1`,
    podCidr: `127.${block + 2}.0.0/${POD_CIDR_BITS}`,
    kubernetesServiceIp: `127.${block + 1}.0.1`,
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

/** The placement of `naru up`: all processes on this machine. */
export function machinePlacement(options: ClusterOptions): Placement {
  const { portBase, listen, launcher } = options;
  const block = 4 * (1 + (Math.floor(portBase / PORTS_PER_CLUSTER) % LOOPBACK_BLOCKS));
  const apiserverPort = portBase + portOffsets.apiserver;
  const containers = options.runtime === 'containerd' ? containerNetwork(options) : undefined;
  const network = options.runtime === 'remote' ? containerNetwork({ portBase, nodes: 0 }) : containers;
  // Container nodes and pods reach the host at this address.
  const hostAddress = network?.hostAddress;
  const hostNode = options.runtime === 'remote' ? describeHostNode(options) : undefined;
  const members = Array.from({ length: options.etcd === undefined ? options.kv : 0 }, (_, i): StoreMember => {
    const url = (offset: number): string => `https://${LOOPBACK}:${portBase + portOffsets.kv + 2 * i + offset}`;
    return { name: `kv-${i + 1}`, clientUrl: url(0), listenClientUrl: url(0), peerUrl: url(1), listenPeerUrl: url(1) };
  });
  return {
    options,
    pki: join(options.dataDir, 'pki'),
    apiserverPort,
    server: `https://${LOOPBACK}:${apiserverPort}`,
    componentServer: `https://${hostAddress ?? LOOPBACK}:${apiserverPort}`,
    members,
    recordDir: join(options.dataDir, 'store'),
    ...(network === undefined ? loopbackNetwork(block, options.nodes) : routedNetwork(network)),
    ...(hostNode === undefined ? {} : { hostNode, nodeAddresses: [hostNode.options.nodeIp] }),
    expectsJoinedNodes: network !== undefined && listen !== undefined,
    containers,
    bindAddresses: {
      apiserver:
        listen === ANY_ADDRESS ? [listen] : [LOOPBACK, hostAddress, listen].filter((each) => each !== undefined),
      clusterDns: hostAddress ?? LOOPBACK,
      ingress: listen === ANY_ADDRESS ? listen : LOOPBACK,
      metricsServer: LOOPBACK,
      health: LOOPBACK,
    },
    ...(launcher === undefined
      ? {}
      : {
          publishedNodePorts: launcher.nodePorts,
          publishedIngressPorts: {
            http: portBase + portOffsets.ingressHttp,
            https: portBase + portOffsets.ingressHttps,
          },
        }),
    advertiseAddress: hostAddress,
    ...(options.rootless === undefined
      ? {}
      : {
          publishedIngressPorts: {
            http: portBase + portOffsets.ingressHttp,
            https: portBase + portOffsets.ingressHttps,
          },
        }),
    hostProxy: containers === undefined ? undefined : { address: containers.hostAddress, ownsFirewall: false },
  };
}
