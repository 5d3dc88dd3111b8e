/** The model of a machine: where it runs, its nodes, its processes and, unless it is a worker, its control plane. */
import type { ClusterNodes, NodeNetwork, Nodes } from '../nodes/nodes.ts';
import type { Place } from '../places/place.ts';
import type { JoinOptions } from '../spec/join-options.ts';
import type { ClusterOptions, EtcdOptions } from '../spec/options.ts';
import type { ProcessSpec } from '../spec/process-spec.ts';
import type { StoreMember } from '../spec/store-members.ts';

/** Where the processes of a control plane run: addresses, ports and directories. */
export interface Placement extends NodeNetwork {
  readonly options: ClusterOptions;
  readonly place: Place;
  readonly nodes: ClusterNodes;
  /** Set if the store is an external etcd. */
  readonly etcd: EtcdOptions | undefined;
  /** The members of the built-in store on this machine, and on the control plane's other machines. */
  readonly members: readonly StoreMember[];
  readonly remoteMembers: readonly StoreMember[];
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
  readonly expectsJoinedNodes: boolean;
  /** Set once other control-plane machines know this one by an address, which then cannot change. */
  readonly fixedAddress?: string | undefined;
  /** Set if clients on the host reach the ingress through these forwarded ports of 127.0.0.1. */
  readonly publishedIngressPorts?: { readonly http: number; readonly https: number };
  /** `clusterDns` is a dual-stack list. */
  readonly bindAddresses: Readonly<Record<'clusterDns' | 'ingress' | 'metricsServer' | 'health', string>> & {
    readonly apiserver: readonly string[];
  };
  /** The address that the API server advertises to pods. Default: its first bind address. */
  readonly advertiseAddress: string | undefined;
  /** An address for each API server to advertise instead. */
  readonly apiserverAddresses?: readonly string[] | undefined;
  /**
   * The state directory of every store member and kubelet, if each has its own file system. By default each uses a subdirectory
   * of the data directory.
   */
  readonly volume?: string;
}

/** A machine with a control plane. */
export interface ControlPlane extends Placement {
  readonly hasControlPlane: true;
  /** The client URLs of the store, and the members of the built-in one, on all machines. The local ones come first. */
  readonly storeEndpoints: readonly string[];
  readonly allMembers: readonly StoreMember[];
  /** The IPs of each node that has processes on this machine, as a dual-stack list. */
  readonly nodeAddresses: readonly string[];
  readonly processes: readonly ProcessSpec[];
}

/** A machine without one, which has joined a cluster. */
export interface Worker {
  readonly hasControlPlane: false;
  readonly options: JoinOptions;
  readonly place: Place;
  readonly nodes: Nodes;
  readonly processes: readonly ProcessSpec[];
}

export type Machine = ControlPlane | Worker;
