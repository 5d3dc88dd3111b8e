/** The DNS name by which pods reach the user's machine. Pure. */
import { splitDualStack } from '@naru/api';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import type { ClusterSpec } from './cluster-spec.ts';
import { containerNetwork, inClusterFamilies } from './container-network.ts';
import { nodeIpsOf } from './host-node.ts';

export const HOST_NAME = 'host.naru.internal';
export const DOCKER_HOST_NAME = 'host.docker.internal';

/** The addresses of HOST_NAME, or a name that cluster-dns resolves to find them. */
export function hostTargets({ place, nodes, options }: ClusterSpec): readonly string[] {
  if (place.kind === 'docker' || place.kind === 'compose') return [DOCKER_HOST_NAME];
  // The supervisor adds it to /etc/hosts in its mount namespace.
  if (place.kind === 'rootless') return [HOST_NAME];
  if (nodes.kind === 'process') return [LOOPBACK];
  if (nodes.kind === 'host' && options.hostNode === true) return splitDualStack(nodeIpsOf(nodes.node.options));
  // The first machine has these addresses, and the others have routes to them.
  const network = containerNetwork(options);
  return inClusterFamilies(
    network,
    network.links.map(({ hostAddress }) => hostAddress),
  ).split(',');
}
