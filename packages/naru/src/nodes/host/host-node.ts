/** The resources of a node that is the host itself, in the host's network namespace. Pure. */
import { inClusterFamilies, type ClusterNetwork, type Link } from '../../spec/container-network.ts';
import type { HostRuntime } from '../../spec/host-runtime.ts';
import type { RegistryOptions } from '../../spec/options.ts';

export interface HostNode {
  readonly dataDir: string;
  readonly name: string;
  readonly nodeIp: string;
  /** Set in a cluster with IPv6. */
  readonly nodeIpv6?: string | undefined;
  readonly network: ClusterNetwork;
  readonly registries?: RegistryOptions | undefined;
  /** Default: naru starts its own containerd. */
  readonly hostRuntime: HostRuntime | undefined;
  /** The name of the bridge interface for the node's pods. */
  readonly bridge: string;
  /** The directory in which naru's own containerd stores images and containers. */
  readonly containerdDir: string;
  readonly runFolder: string;
  readonly cgroup: string;
  /** The addresses of the control-plane host, which is the gateway to its container nodes, as a dual-stack list. */
  readonly gateway?: string | undefined;
  /** On a worker: the URL of the API server that it has joined. */
  readonly server?: string;
  /** Set if the host also runs a control plane. */
  readonly portBase?: number;
  /** Known only if the host also runs a control plane. */
  readonly loadBalancerPool?: string | undefined;
  /** On the control plane's host: an interface to create for the addresses of the node and the ingress. */
  readonly localInterface?: { readonly name: string; readonly links: readonly Link[] };
}

/** The node's IPs, as a dual-stack list. */
export const nodeIpsOf = ({ nodeIp, nodeIpv6, network }: Pick<HostNode, 'nodeIp' | 'nodeIpv6' | 'network'>): string =>
  inClusterFamilies(network, [nodeIp, nodeIpv6]) || nodeIp;

export const runDirOf = (nodeName: string): string => `/run/naru-${nodeName}`;

/** The host resources of a node with this name. */
export const resourcesOf = (name: string): Pick<HostNode, 'name' | 'bridge' | 'runFolder' | 'cgroup'> => ({
  name,
  bridge: 'naru0',
  runFolder: runDirOf(name),
  cgroup: `/naru-${name}`,
});
