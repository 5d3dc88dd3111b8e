/** The options of a worker, as node.json has them. Pure. */
import { join } from 'node:path';
import type { ClusterNetwork } from './container-network.ts';
import { files } from './data-dir-layout.ts';
import type { NodeOptions, RegistryOptions } from './options.ts';

export interface JoinOptions extends NodeOptions {
  /** An absolute path. Holds the node's credentials, logs, images and pods. */
  readonly dataDir: string;
  /** URL of the API server. */
  readonly server: string;
  readonly nodeName: string;
  /** The address at which other nodes reach this host. */
  readonly nodeIp: string;
  /** In a cluster with IPv6, the host's IPv6 address on the same interface. It is checked at each start. */
  readonly nodeIpv6?: string | undefined;
  /** Whether `nodeIp` is detected at each start from the route to the API server. False if the user set it. */
  readonly findsIp?: boolean;
  readonly labels: readonly string[];
  /** Flags that add to or override the components' defaults, as `ROLE.FLAG=VALUE`. */
  readonly extraConfig?: readonly string[] | undefined;
  readonly registries?: RegistryOptions | undefined;
  readonly network: ClusterNetwork;
}

export const identityFiles = {
  bootstrap: 'bootstrap.kubeconfig',
  kubelet: 'kubelet.kubeconfig',
  kubeProxy: 'kube-proxy.kubeconfig',
  authority: join(files.pki, 'ca.crt'),
} as const;
