/** The description of a cluster: where it runs, its nodes and its store. Everything else in `spec` derives from it. Pure. */
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import type { LauncherSettings } from '../base/launcher-settings.ts';
import { containerNetwork, type ContainerNetwork } from './container-network.ts';
import { describeHostNode, type HostNode } from './host-node.ts';
import type { ClusterOptions, EtcdOptions } from './options.ts';
import type { ProcessSpec } from './process-spec.ts';
import { exposedMembers, initialMembers, memberAt, remoteMembers, type StoreMember } from './store-members.ts';

export type Place =
  | { readonly kind: 'local' }
  /** Without root, in the namespaces of RootlessKit. */
  | { readonly kind: 'rootless'; readonly cgroups: 'systemd' | 'current' | 'none' }
  /** In the container of `--runtime docker`. */
  | { readonly kind: 'docker'; readonly launcher: LauncherSettings }
  | { readonly kind: 'compose' };

export type Nodes =
  | { readonly kind: 'process' | 'hollow' }
  | ContainerNodes
  /** The host itself, with a remote runtime or, on a machine that has joined, a containerd of its own. */
  | { readonly kind: 'host'; readonly node: HostNode }
  /** None starts with the control plane. */
  | { readonly kind: 'joined' };

/** Network namespaces on this host, each with a containerd. */
export interface ContainerNodes {
  readonly kind: 'containerd';
  readonly network: ContainerNetwork;
  readonly options: ClusterOptions;
}

export type Store =
  /** `members` run on this machine, and `remoteMembers` on the control plane's other machines. */
  | {
      readonly kind: 'built-in';
      readonly members: readonly StoreMember[];
      readonly remoteMembers: readonly StoreMember[];
    }
  | { readonly kind: 'etcd'; readonly etcd: EtcdOptions };

export interface ClusterSpec {
  readonly options: ClusterOptions;
  readonly place: Place;
  readonly nodes: Nodes;
  readonly store: Store;
}

/** The processes of one data directory on this machine: those of a cluster, or of a node that has joined. */
export interface MachineSpec {
  readonly options: Pick<ClusterOptions, 'dataDir' | 'extraConfig' | 'localVolumeDir'>;
  readonly nodes: Nodes;
  readonly processes: readonly ProcessSpec[];
}

function placeOf({ rootless, launcher }: ClusterOptions): Place {
  if (rootless !== undefined) return { kind: 'rootless', ...rootless };
  return launcher === undefined ? { kind: 'local' } : { kind: 'docker', launcher };
}

function nodesOf(options: ClusterOptions): Nodes {
  const { runtime, machine } = options;
  if (runtime === 'remote' || machine !== undefined) return { kind: 'host', node: describeHostNode(options) };
  return runtime === 'containerd' ? { kind: runtime, network: containerNetwork(options), options } : { kind: runtime };
}

function storeOf(options: ClusterOptions): Store {
  const { etcd, machines } = options;
  if (etcd !== undefined) return { kind: 'etcd', etcd };
  const members = machines
    ? exposedMembers(machines.self)
    : initialMembers(options).map((each) => memberAt(LOOPBACK, each));
  return { kind: 'built-in', members, remoteMembers: machines?.others.flatMap(remoteMembers) ?? [] };
}

/** Accepts any options, so that a cluster can be stopped whatever was saved. `validateOptions` has the rules for a start. */
export function specOf(options: ClusterOptions): ClusterSpec {
  return { options, place: placeOf(options), nodes: nodesOf(options), store: storeOf(options) };
}
