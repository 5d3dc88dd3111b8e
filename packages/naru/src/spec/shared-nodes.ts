/** The hollow nodes that share one process. Pure. */
import { countNodes, NODE_GROUP_SEPARATOR, parseNodeGroup, type NodeGroup } from '@naru/api';
import type { ClusterOptions } from './options.ts';
import { portOffsets } from './ports.ts';

/** The name of their process, and of its certificates and log. */
export const HOLLOW_NODES = 'hollow-nodes';

/** Up to this many nodes can have processes of their own. */
export const SEPARATE_NODES_MAX = 500;
/** The same in a portable cluster, where each takes a port of the cluster's range. */
const PORTABLE_NODES_MAX = portOffsets.last - portOffsets.kubeletHealth + 1;

type NodeOptions = Pick<ClusterOptions, 'nodes' | 'nodeGroups'>;

/** Whether the nodes share a process, as they must share the one loopback address of IPv6. Otherwise each has its own kubelet and kube-proxy. */
export function sharesProcess(
  options: NodeOptions & Partial<Pick<ClusterOptions, 'runtime' | 'ipFamily' | 'portable'>>,
): boolean {
  const { nodes, nodeGroups, runtime, ipFamily = 'ipv4' } = options;
  if (runtime === 'containerd') return false;
  const max = options.portable === true ? PORTABLE_NODES_MAX : SEPARATE_NODES_MAX;
  return nodeGroups !== undefined || nodes > max || (runtime === 'hollow' && ipFamily !== 'ipv4');
}

/** Whether the process runs. Beside container nodes, it has only the Nodes that are created through the API. */
export const hasHollowNodes = ({ runtime, nodeGroups }: Pick<ClusterOptions, 'runtime' | 'nodeGroups'>): boolean =>
  runtime === 'hollow' || nodeGroups !== undefined;

/** The saved values of `--node-group`: each a group, or an error message. */
export function savedGroups({ nodeGroups }: NodeOptions): readonly (NodeGroup | string)[] {
  return nodeGroups?.split(NODE_GROUP_SEPARATOR).map(parseNodeGroup) ?? [];
}

/** All nodes that start with the cluster. */
export function allGroups(options: NodeOptions): readonly NodeGroup[] {
  return [{ count: options.nodes }, ...savedGroups(options).filter((each) => typeof each !== 'string')];
}

export const nodeCount = (options: NodeOptions): number => countNodes(allGroups(options));
