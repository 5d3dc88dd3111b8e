/** Derives the processes of a joined node from its join options. Pure. */
import { join } from 'node:path';
import { files } from './data-dir-layout.ts';
import { POD_BRIDGE, resourcesOf, type ClusterNetwork, type HostNode } from './host-node.ts';
import type { HostRuntime } from './host-runtime.ts';
import type { RegistryOptions } from './options.ts';
import {
  configure,
  hostNodeFlags,
  KUBE_PROXY_HEALTH_PORT,
  KUBELET_HEALTH_PORT,
  KUBELET_PORT,
  toArgs,
  withApiServers,
  type ProcessSpec,
} from './topology.ts';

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
  /** Default: naru starts its own containerd. */
  readonly hostRuntime?: HostRuntime | undefined;
  readonly network: ClusterNetwork;
}

export interface JoinedNode extends HostNode {
  readonly options: JoinOptions;
  readonly processes: readonly ProcessSpec[];
}

export const identityFiles = {
  bootstrap: 'bootstrap.kubeconfig',
  kubelet: 'kubelet.kubeconfig',
  kubeProxy: 'kube-proxy.kubeconfig',
  authority: join(files.pki, 'ca.crt'),
} as const;

export const runFolderOf = (nodeName: string): string => resourcesOf(nodeName).runFolder;

export function describeJoinedNode(options: JoinOptions): JoinedNode {
  const { dataDir, nodeName, nodeIp, labels, hostRuntime } = options;
  const place = {
    bridge: POD_BRIDGE,
    containerdDir: join(dataDir, 'containerd'),
    ...resourcesOf(nodeName),
  };
  const ofContainers = hostNodeFlags({ ...place, options });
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
  const needed = processes.filter(({ role }) => role !== 'containerd' || hostRuntime === undefined);
  return {
    options,
    ...place,
    processes: needed.map((spec) => configure(withApiServers(spec, dataDir), options.extraConfig ?? [])),
  };
}
