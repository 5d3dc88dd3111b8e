/** Derives the processes of a joined node from its join options. Pure. */
import { join } from 'node:path';
import type { MachineSpec, Nodes } from './cluster-spec.ts';
import { files } from './data-dir-layout.ts';
import { nodeIpsOf, resourcesOf, type ClusterNetwork } from './host-node.ts';
import type { HostRuntime } from './host-runtime.ts';
import { hostNodeSettings, nodeProcesses } from './node-processes.ts';
import { passedSettings } from './option-rows.ts';
import type { NodeOptions, RegistryOptions } from './options.ts';
import { configure, withApiServers } from './process-spec.ts';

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
  /** Default: naru starts its own containerd. */
  readonly hostRuntime?: HostRuntime | undefined;
  readonly network: ClusterNetwork;
}

export interface JoinedNode extends MachineSpec {
  readonly options: JoinOptions;
  readonly nodes: Extract<Nodes, { kind: 'host' }>;
}

export const identityFiles = {
  bootstrap: 'bootstrap.kubeconfig',
  kubelet: 'kubelet.kubeconfig',
  kubeProxy: 'kube-proxy.kubeconfig',
  authority: join(files.pki, 'ca.crt'),
} as const;

export function describeJoinedNode(options: JoinOptions): JoinedNode {
  const { dataDir, nodeName, labels, extraConfig = [] } = options;
  const node = { options, ...resourcesOf(nodeName), containerdDir: join(dataDir, 'containerd') };
  const settings = hostNodeSettings(node);
  const kubelet = {
    'bootstrap-kubeconfig': join(dataDir, identityFiles.bootstrap),
    'rotate-certificates': 'true',
    'rotate-server-certificates': 'true',
    'client-ca-file': join(dataDir, identityFiles.authority),
    'root-dir': join(dataDir, 'node'),
    ...settings.kubelet,
  };
  const processes = nodeProcesses({
    ...settings,
    kubelet,
    node: nodeName,
    suffix: '',
    dataDir,
    address: nodeIpsOf(options),
    labels,
  });
  return {
    options,
    nodes: { kind: 'host', node },
    processes: processes
      .map((spec) => configure(withApiServers(spec, dataDir), passedSettings(options)))
      .map((spec) => configure(spec, extraConfig)),
  };
}
