/** What the rest of naru knows about a machine's nodes. Each kind of node is a directory beside this file, and implements this. */
import type { NodeGroup } from '@naru/api';
import type { CommandContext, HostContext } from '../base/terminal.ts';
import type { NodeRoutes } from '../host/network/route-overlaps.ts';
import type { Place } from '../places/place.ts';
import type { ClusterNetwork } from '../spec/container-network.ts';
import type { HostRuntime } from '../spec/host-runtime.ts';
import type { ClusterOptions } from '../spec/options.ts';
import type { Problem } from '../spec/problems.ts';
import type { Flags, ProcessSpec, Role } from '../spec/process-spec.ts';
import type { NodeHost } from './node-host.ts';
import type { RuntimeSettings } from './node-processes.ts';

/** The name and address of a node that is the machine itself. */
export interface NodeIdentity {
  /** The name of the machine and of its Node. */
  readonly name: string;
  readonly address: string;
  /** The labels of the Node, as KEY=VALUE. */
  readonly labels: readonly string[];
  /** The addresses of the first machine, which is the gateway to its container nodes, separated by a comma. */
  readonly nodeGateway?: string | undefined;
}

export interface Nodes {
  readonly pods: 'simulated' | 'processes' | 'containers';
  /** Set if the node has the machine's own name and address. */
  readonly identity?: NodeIdentity | undefined;
  /** Set if the node uses a runtime that the host already runs. */
  readonly hostRuntime?: HostRuntime | undefined;
  readonly routes?: NodeRoutes | undefined;
  /** The lines that name the runtime and its limits on this machine. @param lowestPort the lowest that the cluster may bind */
  notice(lowestPort: number): readonly string[];
  openHost(context: HostContext): NodeHost;
}

/** The addresses that depend on the kind of node. The CIDRs and `ingressAddress` are dual-stack lists. */
export interface NodeNetwork {
  readonly serviceCidr: string;
  readonly podCidr: string;
  readonly loadBalancerCidr: string;
  /** The ClusterIP of the `kubernetes` Service: the first address of the Service CIDR. */
  readonly kubernetesServiceIp: string;
  /** The ClusterIP of the `kube-dns` Service: the tenth address of the Service CIDR. */
  readonly dnsServiceIp: string;
  /** The addresses at which pods reach the ingress. */
  readonly ingressAddress: string;
}

/** The kubelet of hollow nodes that share a process. */
export interface SharedNodes {
  readonly address: string;
  readonly healthPort: number;
  /** The nodes that start with the cluster. */
  readonly groups: readonly NodeGroup[];
}

/** The nodes that start with a control plane. */
export interface ClusterNodes extends Nodes {
  readonly network: NodeNetwork;
  /** One for each node that has processes of its own. */
  readonly settings: readonly RuntimeSettings[];
  /** Set if hollow nodes share one kubelet. */
  readonly shared?: SharedNodes | undefined;
  /** Whether pods reach external networks, and so may resolve their names. */
  readonly hasEgress: boolean;
  /** The addresses at which nodes and pods reach the control plane. Default: the loopback address. */
  readonly hostAddress?: string;
  readonly hostIpv6?: string | undefined;
  /** An address for each API server to advertise, so that a scraper can tell the servers apart. */
  readonly apiserverAddresses?: readonly string[] | undefined;
  /** The addresses at which pods reach the user's machine. */
  readonly hostTargets?: readonly string[];
  /** Set if pods are on a separate network. An extra kube-proxy with these flags then connects the control plane to them. */
  readonly hostProxy?: { readonly address: string; readonly ipv6Address: string | undefined; readonly flags: Flags };
  /** More flags for the components of the control plane. */
  readonly flags?: Partial<Record<Role, Flags>>;
  /** Set if the nodes run images, so that other hosts can join: the settings that those need. */
  readonly joinNetwork?: ClusterNetwork;
  /** Set if the nodes reach the registries on the host's loopback address. */
  readonly relaysRegistries?: true;
  /** The options that only this kind of node accepts. */
  readonly ownOptions?: readonly (keyof ClusterOptions)[];
  /** The rules for the options of a start. */
  readonly problems: readonly Problem[];
  /** Set if the nodes cannot run or pull images: what the user can do about it. A command comes last, so that it is easy to copy. */
  readonly adviseOnImages?: ((context: AdviceContext) => Promise<string> | string) | undefined;
  /** A warning if the cluster has workloads that these nodes refuse to run. */
  readonly warnOfWorkloads?: (cluster: RunningCluster, context: CommandContext) => Promise<string | undefined>;
}

export interface RunningCluster {
  readonly options: ClusterOptions;
  readonly place: Place;
  readonly processes: readonly ProcessSpec[];
  readonly server: string;
}

export type AdviceContext = Pick<CommandContext, 'dataDir' | 'cwd' | 'env'>;
