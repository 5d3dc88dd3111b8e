/** The settings that an embedded cluster shares with `naru up`. This module imports no component. */

export { nodeTopology } from '@naru/api';

export const LOOPBACK = '127.0.0.1';

export const nodeName = (i: number): string => `node-${i}`;

/** The prefix length of the cluster's pod CIDR. It is large because hollow nodes run many pods. */
export const POD_CIDR_BITS = 15;

/** The prefix length of a hollow node's pod CIDR: as short as the number of nodes allows. */
export function hollowNodeCidrMaskSize(nodes: number): number {
  const bits = Math.ceil(Math.log2(Math.max(2, nodes)));
  return Math.max(18, POD_CIDR_BITS + bits);
}

/** The default pod capacity of a hollow node. In a cluster of more than 512 nodes, it is the number of addresses in the node's CIDR. */
export function hollowMaxPods(nodes: number): number {
  const maskSize = hollowNodeCidrMaskSize(nodes);
  return maskSize <= 24 ? 5000 : 2 ** (32 - maskSize) - 2;
}

/** The identity with which a process of hollow nodes watches the cluster, registers the Nodes and impersonates them. */
export const hollowNodesIdentity = { user: 'system:hollow-nodes', groups: ['system:masters'] } as const;

/** The address ranges of a cluster without a network of its own. All are within 127.BLOCK.0.0/14. */
export function loopbackRanges(block: number) {
  return {
    serviceCidr: `127.${block + 1}.0.0/16`,
    // Within the nodes' /16, above the node addresses.
    loadBalancerCidr: `127.${block}.240.0/20`,
    podCidr: `127.${block + 2}.0.0/${POD_CIDR_BITS}`,
    kubernetesServiceIp: `127.${block + 1}.0.1`,
  };
}

export const DEFAULT_STORAGE_CLASS = 'standard';
export const defaultControllers: readonly string[] = ['*', 'bootstrapsigner', 'tokencleaner'];

/** The API server's flags that do not depend on files or addresses. */
export const apiserverPolicyFlags = {
  // Route to endpoints directly: a cluster without local nodes has no kube-proxy, so ClusterIPs are unreachable.
  'enable-aggregator-routing': 'true',
  // Node names do not resolve in DNS.
  'kubelet-preferred-address-types': 'InternalIP,Hostname',
  'service-account-issuer': 'https://kubernetes.default.svc.cluster.local',
  'authorization-mode': 'Node,RBAC',
  'enable-admission-plugins': 'NodeRestriction',
  'enable-bootstrap-token-auth': 'true',
} as const;
