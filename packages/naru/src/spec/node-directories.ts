/** The hostPaths that lead to a node's own directories, for its pods and its CNI plugins. Pure. */
import { join } from 'node:path';
import { nodeName } from '@naru/embedded/cluster-defaults';
import { canonicalHostPath, isWithin, redirectionOf, type Redirection } from '@naru/node/host-paths';
import type { ContainerNode } from './container-network.ts';
import { cniConfDirOf } from './host-runtime.ts';
import type { ClusterOptions } from './options.ts';

/** Holds the CNI plugins that pods have installed. */
export const installedPluginsOf = (containerdDir: string): string => join(containerdDir, 'cni-installed');

export interface NodeDirectories {
  /** Holds the images and containers. */
  readonly containerdDir: string;
  /** Holds containerd's socket and the state that does not survive a reboot. */
  readonly runFolder: string;
  readonly privatePaths?: readonly Redirection[];
}

/** All redirections of a node that has its own containerd, parents first. */
export function redirectionsOf({ containerdDir, privatePaths = [] }: NodeDirectories): readonly Redirection[] {
  const cni = [
    { standard: '/etc/cni/net.d', actual: cniConfDirOf(containerdDir) },
    { standard: '/opt/cni/bin', actual: installedPluginsOf(containerdDir) },
  ];
  return [...privatePaths.filter(({ standard }) => redirectionOf(cni, standard) === undefined), ...cni];
}

/** Where the standard CNI plugins and flannel keep a node's addresses. Those are void once the node has stopped. */
const networkState = ['/run/flannel', '/var/lib/cni'];

export const chosenPrivatePaths = ({ privateHostPaths }: ClusterOptions): readonly string[] =>
  privateHostPaths?.split(',').map(canonicalHostPath) ?? [];

/** Node `i` of the container nodes on this host, with its directories. */
export function withDirectories(
  node: ContainerNode,
  i: number,
  options: ClusterOptions,
): ContainerNode & NodeDirectories {
  const { dataDir, cni } = options;
  const paths = new Set([...chosenPrivatePaths(options), ...(cni === 'none' ? networkState : [])]);
  const privatePaths = [...paths].toSorted().map((standard) => {
    const isVolatile = isWithin(standard, '/run') || networkState.includes(standard);
    return { standard, actual: join(isVolatile ? node.runFolder : join(dataDir, nodeName(i)), 'host-paths', standard) };
  });
  return { ...node, containerdDir: join(dataDir, `containerd-${i}`), privatePaths };
}
