/** Where the processes of a cluster run: addresses, ports and directories. `topology.ts` turns a placement into flags. Pure. */
import { join } from 'node:path';
import { LOOPBACK, loopbackRanges } from '@naru/embedded/cluster-defaults';
import { containerNetwork, type ContainerNetwork } from './container-network.ts';
import { describeHostNode, type LocalHostNode } from './host-node.ts';
import type { ListedMember } from './machines.ts';
import type { ClusterOptions } from './options.ts';
import { exposedMembers, memberAt, remoteMembers, type StoreMember } from './store-members.ts';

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
  monitoring: 31,
  /** API server I serves its own metrics at `apiserverMetrics + I - 1`. There are at most 16. */
  apiserverMetrics: 32,
  last: 47,
} as const;

export const ANY_ADDRESS = '0.0.0.0';

export type { StoreMember };

export interface Placement {
  readonly options: ClusterOptions;
  /** Directory of the certificates. */
  readonly pki: string;
  readonly apiserverPort: number;
  /** The port of the first API server's own metrics. Default: they are served only on `apiserverPort`. */
  readonly apiserverMetricsPort?: number;
  /** The URL at which the CLI reaches the API server. */
  readonly server: string;
  /** URL of the API in the components' kubeconfigs. */
  readonly componentServer: string;
  /** The store members that run on this machine. */
  readonly members: readonly StoreMember[];
  /** The store members on the control plane's other machines. */
  readonly remoteMembers?: readonly StoreMember[];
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
export const PORTS_PER_CLUSTER = 100;
export const LOOPBACK_BLOCKS = 62;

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

/** The store members with which a cluster starts. */
export function initialMembers({ etcd, kv, portBase }: ClusterOptions): readonly ListedMember[] {
  const member = (i: number): ListedMember => ({ name: `kv-${i + 1}`, port: portBase + portOffsets.kv + 2 * i });
  return Array.from({ length: etcd === undefined ? kv : 0 }, (_, i) => member(i));
}

/** The placement of the processes that `naru up` runs on this machine. */
export function machinePlacement(options: ClusterOptions): Placement {
  const { portBase, listen, launcher, machine, machines } = options;
  const block = 4 * (1 + (Math.floor(portBase / PORTS_PER_CLUSTER) % LOOPBACK_BLOCKS));
  const apiserverPort = portBase + portOffsets.apiserver;
  const isHostNode = options.runtime === 'remote' || machine !== undefined;
  const containers = options.runtime === 'containerd' && !isHostNode ? containerNetwork(options) : undefined;
  const network = isHostNode ? containerNetwork({ portBase, nodes: 0 }) : containers;
  // Container nodes and pods reach the host at this address.
  const hostAddress = machine?.address ?? network?.hostAddress;
  const hostNode = isHostNode ? describeHostNode(options) : undefined;
  const members =
    machines === undefined
      ? initialMembers(options).map((member) => memberAt(LOOPBACK, member))
      : exposedMembers(machines.self);
  return {
    options,
    pki: join(options.dataDir, 'pki'),
    apiserverPort,
    apiserverMetricsPort: portBase + portOffsets.apiserverMetrics,
    server: `https://${LOOPBACK}:${apiserverPort}`,
    componentServer: `https://${hostAddress ?? LOOPBACK}:${apiserverPort}`,
    members,
    remoteMembers: machines?.others.flatMap(remoteMembers) ?? [],
    recordDir: join(options.dataDir, 'store'),
    ...(network === undefined ? loopbackNetwork(block, options.nodes) : routedNetwork(network)),
    ...(hostNode === undefined ? {} : { hostNode, nodeAddresses: [hostNode.options.nodeIp] }),
    ...(machine === undefined ? {} : { ingressAddress: machine.address }),
    expectsJoinedNodes: network !== undefined && listen !== undefined,
    containers,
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
