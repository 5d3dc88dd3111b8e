/** The hollow nodes that share one kubelet. Beside container nodes, it has only the Nodes that are created through the API. */
import { join } from 'node:path';
import {
  countNodes,
  formatNodeGroup,
  NODE_GROUP_SEPARATOR,
  nodesOfGroups,
  parseNodeGroup,
  type NodeGroup,
} from '@naru/api';
import { hollowMaxPods, hollowNodeIps } from '@naru/embedded/cluster-defaults';
import type { ClusterOptions } from '../spec/options.ts';
import { KUBELET_HEALTH_PORT } from '../spec/ports.ts';
import { servingFlags, toArgs, type ProcessSpec } from '../spec/process-spec.ts';
import { blockOf } from './loopback-nodes.ts';
import { EVICTION_HARD } from './node-processes.ts';
import type { SharedNodes } from './nodes.ts';

/** The name of their process, and of its certificates and log. */
export const HOLLOW_NODES = 'hollow-nodes';

/** Up to this many nodes can have processes of their own. */
export const SEPARATE_NODES_MAX = 500;

type Counts = Pick<ClusterOptions, 'nodes' | 'nodeGroups'>;

/** A kubelet that starts without nodes. */
export const autoscaledNodes = ({ portBase }: Pick<ClusterOptions, 'portBase'>): SharedNodes => ({
  address: `127.${blockOf(portBase)}.238.1`,
  healthPort: KUBELET_HEALTH_PORT,
  groups: [{ count: 0 }],
});

/** The saved values of `--node-group`: each a group, or an error message. */
export function savedGroups({ nodeGroups }: Counts): readonly (NodeGroup | string)[] {
  return nodeGroups?.split(NODE_GROUP_SEPARATOR).map(parseNodeGroup) ?? [];
}

/** All nodes that start with the cluster. */
export function allGroups(options: Counts): readonly NodeGroup[] {
  return [{ count: options.nodes }, ...savedGroups(options).filter((each) => typeof each !== 'string')];
}

export const nodeCount = (options: Counts): number => countNodes(allGroups(options));

/** Their kubelet. They have no kube-proxy. */
export function sharedKubelet(
  { address, healthPort, groups }: SharedNodes,
  options: ClusterOptions,
  pki: string,
): ProcessSpec {
  const health = `${address}:${healthPort}`;
  const flags = {
    kubeconfig: join(options.dataDir, `${HOLLOW_NODES}.kubeconfig`),
    'container-runtime': 'hollow',
    'hollow-nodes': groups.map(formatNodeGroup).join(NODE_GROUP_SEPARATOR),
    'node-ip': hollowNodeIps(options.ipFamily, address),
    port: '0',
    'max-pods': String(hollowMaxPods(nodeCount(options))),
    'eviction-hard': EVICTION_HARD,
    ...servingFlags(pki, HOLLOW_NODES),
    'client-ca-file': join(pki, 'ca.crt'),
    'authentication-token-webhook': 'true',
    'authorization-mode': 'Webhook',
    'healthz-bind-address': health,
  };
  const [role, sharedNodes] = ['kubelet', nodesOfGroups(groups).map(({ name }) => name)] as const;
  const healthUrl = `http://${health}/healthz`;
  return { name: HOLLOW_NODES, role, sharedNodes, package: role, args: toArgs(flags), healthUrl };
}
