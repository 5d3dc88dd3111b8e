/** Derives the processes of a joined node from its join options. Pure. */
import { join } from 'node:path';
import type { RegistryOptions } from '../registries/registry-hosts.ts';
import {
  configure,
  containerNodeFlags,
  files,
  KUBE_PROXY_HEALTH_PORT,
  KUBELET_HEALTH_PORT,
  KUBELET_PORT,
  toArgs,
  type ProcessSpec,
} from '../topology.ts';
import type { ClusterNetwork } from './cluster-objects.ts';

export interface JoinOptions {
  /** An absolute path. Holds the node's credentials, logs, images and pods. */
  readonly dataDir: string;
  /** URL of the API server. */
  readonly server: string;
  readonly nodeName: string;
  /** The address at which other nodes reach this host. */
  readonly nodeIp: string;
  /** Whether `nodeIp` is detected at each start from the route to the API server. False if the user set it. */
  readonly findsIp?: boolean;
  readonly labels: readonly string[];
  /** Flags that add to or override the components' defaults, as `ROLE.FLAG=VALUE`. */
  readonly extraConfig?: readonly string[] | undefined;
  readonly registries?: RegistryOptions | undefined;
  readonly network: ClusterNetwork;
}

export interface JoinedNode {
  readonly options: JoinOptions;
  /** The name of the bridge interface for the node's pods. */
  readonly bridge: string;
  /** The directory in which containerd stores images and containers. */
  readonly containerdDir: string;
  readonly runFolder: string;
  readonly cgroup: string;
  readonly processes: readonly ProcessSpec[];
}

export const identityFiles = {
  bootstrap: 'bootstrap.kubeconfig',
  kubelet: 'kubelet.kubeconfig',
  kubeProxy: 'kube-proxy.kubeconfig',
  authority: join(files.pki, 'ca.crt'),
} as const;

export const runFolderOf = (nodeName: string): string => `/run/naru-${nodeName}`;

export function describeJoinedNode(options: JoinOptions): JoinedNode {
  const { dataDir, nodeName, nodeIp, labels, network } = options;
  const place = {
    bridge: 'naru0',
    containerdDir: join(dataDir, 'containerd'),
    runFolder: runFolderOf(nodeName),
    cgroup: `/naru-${nodeName}`,
  };
  // A joined node uses the host's own network, so it can pull images.
  const ofContainers = containerNodeFlags(place, network, { pulls: true });
  const kubelet = {
    kubeconfig: join(dataDir, identityFiles.kubelet),
    'bootstrap-kubeconfig': join(dataDir, identityFiles.bootstrap),
    'rotate-certificates': 'true',
    'rotate-server-certificates': 'true',
    'client-ca-file': join(dataDir, identityFiles.authority),
    'hostname-override': nodeName,
    'node-ip': nodeIp,
    ...(labels.length === 0 ? {} : { 'node-labels': labels.join(',') }),
    'root-dir': join(dataDir, 'node'),
    ...ofContainers.kubelet,
    port: String(KUBELET_PORT),
    'authentication-token-webhook': 'true',
    'authorization-mode': 'Webhook',
    'healthz-bind-address': `127.0.0.1:${KUBELET_HEALTH_PORT}`,
  };
  const kubeProxy = {
    kubeconfig: join(dataDir, identityFiles.kubeProxy),
    'hostname-override': nodeName,
    'node-ip': nodeIp,
    'healthz-bind-address': `127.0.0.1:${KUBE_PROXY_HEALTH_PORT}`,
    ...ofContainers.kubeProxy,
  };
  const processes: readonly ProcessSpec[] = [
    {
      name: 'containerd',
      role: 'containerd',
      node: nodeName,
      package: 'containerd',
      args: ['--config', join(place.containerdDir, 'config.toml')],
      healthUrl: `unix:${join(place.runFolder, 'containerd.sock')}`,
    },
    {
      name: 'kubelet',
      role: 'kubelet',
      node: nodeName,
      package: 'kubelet',
      args: toArgs(kubelet),
      healthUrl: `http://127.0.0.1:${KUBELET_HEALTH_PORT}/healthz`,
    },
    {
      name: 'kube-proxy',
      role: 'kube-proxy',
      node: nodeName,
      package: 'kube-proxy',
      args: toArgs(kubeProxy),
      healthUrl: `http://127.0.0.1:${KUBE_PROXY_HEALTH_PORT}/livez`,
    },
  ];
  return { options, ...place, processes: processes.map((spec) => configure(spec, options.extraConfig ?? [])) };
}
