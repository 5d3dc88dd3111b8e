/** A node that is the host itself, in the host's network namespace. Pure. */
import { join } from 'node:path';
import { splitDualStack } from '@naru/api';
import { nodeName } from '@naru/embedded/cluster-defaults';
import { containerNetwork, inClusterFamilies, sharedNetwork, type Link } from './container-network.ts';
import type { HostRuntime } from './host-runtime.ts';
import type { ClusterOptions, RegistryOptions } from './options.ts';

const POD_BRIDGE = 'naru0';

export interface HostNode {
  readonly options: {
    readonly dataDir: string;
    readonly nodeIp: string;
    /** Set in a cluster with IPv6. */
    readonly nodeIpv6?: string | undefined;
    readonly network: ClusterNetwork;
    readonly registries?: RegistryOptions | undefined;
    /** Default: naru starts its own containerd. */
    readonly hostRuntime?: HostRuntime | undefined;
  };
  readonly name: string;
  /** The name of the bridge interface for the node's pods. */
  readonly bridge: string;
  /** The directory in which naru's own containerd stores images and containers. */
  readonly containerdDir: string;
  readonly runFolder: string;
  readonly cgroup: string;
  /** The addresses of the control-plane host, which is the gateway to its container nodes, as a dual-stack list. */
  readonly gateway?: string | undefined;
  /** Set if the host also runs a control plane. */
  readonly portBase?: number;
  /** On the control plane's host: an interface to create for the addresses of the node and the ingress. */
  readonly localInterface?: { readonly name: string; readonly links: readonly Link[] };
}

export type LocalHostNode = HostNode & { readonly options: { readonly network: { readonly nodeCidr: string } } };

/** The node's IPs, as a dual-stack list. */
export const nodeIpsOf = ({
  nodeIp,
  nodeIpv6,
  network,
}: Pick<HostNode['options'], 'nodeIp' | 'nodeIpv6' | 'network'>): string =>
  inClusterFamilies(network, [nodeIp, nodeIpv6]) || nodeIp;

export const runDirOf = (nodeName: string): string => `/run/naru-${nodeName}`;

/** The host resources of a node that has joined from this host. */
export const resourcesOf = (name: string): Pick<HostNode, 'name' | 'bridge' | 'runFolder' | 'cgroup'> => ({
  name,
  bridge: POD_BRIDGE,
  runFolder: runDirOf(name),
  cgroup: `/naru-${name}`,
});

/**
 * The node of `naru up --host-node`, of a joined control-plane machine, or of `naru up --container-runtime-endpoint`. The last has an
 * address of its own, so it survives a change of the host's network.
 */
export function describeHostNode(options: ClusterOptions): HostNode {
  const { dataDir, portBase, hostRuntime, registries, machine, listenIpv6 } = options;
  const { hostInterface, hostAddress, links, runFolder, cgroup } = containerNetwork({ ...options, nodes: 0 });
  const network = { ...sharedNetwork(options), ...(options.cni && { cni: options.cni }) };
  if (machine !== undefined)
    return {
      options: { dataDir, nodeIp: machine.address, nodeIpv6: listenIpv6, network, hostRuntime, registries },
      containerdDir: join(dataDir, 'containerd-1'),
      // A machine that has replaced the first one may have its address.
      gateway: splitDualStack(machine.nodeGateway).includes(machine.address) ? undefined : machine.nodeGateway,
      portBase,
      ...resourcesOf(machine.name),
    };
  const nodeIpv6 = links.find(({ family }) => family === 'IPv6')?.hostAddress;
  return {
    options: { dataDir, nodeIp: hostAddress, nodeIpv6, network, hostRuntime },
    name: nodeName(1),
    bridge: POD_BRIDGE,
    containerdDir: join(dataDir, 'containerd'),
    runFolder,
    cgroup,
    portBase,
    localInterface: { name: hostInterface, links },
  };
}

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
