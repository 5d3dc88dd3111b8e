import { join } from 'node:path';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import type { ContainerNode } from './container-network.ts';
import type { ClusterNetwork, HostNode } from './host-node.ts';
import {
  cniConfigFile,
  cniTemplateOf,
  containerdSocket,
  cniConfigOf,
  ownerOf,
  pauseImageName,
  type HostRuntime,
} from './host-runtime.ts';
import { redirectionsOf, type NodeDirectories } from './node-directories.ts';
import { KUBE_PROXY_HEALTH_PORT, KUBELET_HEALTH_PORT, KUBELET_PORT } from './ports.ts';
import { toArgs, type ProcessSpec, type Role } from './process-spec.ts';

const KUBE_PROXY_METRICS_PORT = 10_249;

/**
 * The kubelet and kube-proxy flags of a container node, local or joined. Without `pulls`, image garbage collection is disabled,
 * because deleted images could not be pulled again.
 */
export function containerNodeFlags(
  {
    runFolder,
    cgroup,
    bridge,
    containerdDir,
  }: Pick<ContainerNode, 'runFolder' | 'cgroup' | 'bridge'> & { readonly containerdDir: string },
  { dnsServiceIp, podCidr, cni }: Pick<ClusterNetwork, 'dnsServiceIp' | 'podCidr' | 'cni'>,
  { pulls, hostRuntime }: { readonly pulls: boolean; readonly hostRuntime?: HostRuntime | undefined },
) {
  const policyState = { 'network-policy-state-file': join(runFolder, 'network-policy-state.json') };
  const unlessReplaced = (flags: Flags): Flags => (cni === 'none' ? {} : flags);
  return {
    kubelet: {
      'container-runtime-endpoint': `unix://${hostRuntime?.socket ?? containerdSocket(runFolder)}`,
      ...(hostRuntime && { 'runtime-owner': ownerOf(runFolder) }),
      'cgroup-root': cgroup,
      ...unlessReplaced({
        'cni-config-file': hostRuntime ? cniConfigOf(hostRuntime, runFolder) : cniConfigFile(containerdDir),
        'cni-config-template': cniTemplateOf(hostRuntime ? runFolder : containerdDir),
        ...policyState,
      }),
      'cluster-dns': dnsServiceIp,
      ...(pulls ? {} : { 'image-gc-high-threshold': '100' }),
      'keep-imported-images': 'true',
      // These are the flags' defaults. A file in the kubelet's --config has others.
      'cluster-domain': 'cluster.local',
      'fail-swap-on': 'false',
      'pod-infra-container-image': pauseImageName,
    },
    kubeProxy: {
      'proxy-mode': 'auto',
      'metrics-bind-address': `${LOOPBACK}:${KUBE_PROXY_METRICS_PORT}`,
      ...unlessReplaced({
        'route-pods': 'true',
        'network-policies': 'enforce',
        'pod-bridge-interface': bridge,
        ...policyState,
      }),
      'cluster-cidr': podCidr,
    },
  };
}

/** The settings of a node that is the host itself. It uses the host's network, so it can pull images. */
export function hostNodeSettings(node: HostNode): RuntimeSettings {
  const { network, hostRuntime } = node.options;
  const { kubelet, kubeProxy } = containerNodeFlags(node, network, { pulls: true, hostRuntime });
  return {
    kubelet,
    kubeProxy: { ...kubeProxy, 'announce-load-balancers': 'true' },
    containerd: hostRuntime === undefined ? node : undefined,
    // The standard health ports reveal another kubelet or kube-proxy on this host, whose rules would conflict.
    healthAddress: LOOPBACK,
  };
}

type Flags = Readonly<Record<string, string>>;

/** The settings that a node's runtime adds to its processes. */
export interface RuntimeSettings {
  readonly kubelet: Flags;
  /** Undefined if the node has no kube-proxy. */
  readonly kubeProxy: Flags | undefined;
  readonly kubeletHealthPort?: number;
  /** Set if the node has a containerd of its own. */
  readonly containerd?: NodeDirectories | undefined;
  readonly networkNamespace?: string;
  /** An IPv4 address. Default: the node's. */
  readonly healthAddress?: string;
}

interface NodeSettings extends RuntimeSettings {
  readonly node: string;
  /** Appended to the role to name a process. */
  readonly suffix: string;
  readonly dataDir: string;
  /** The node's IPs, as a dual-stack list. */
  readonly address: string;
  readonly labels: readonly string[];
}

export function nodeProcesses(settings: NodeSettings): readonly ProcessSpec[] {
  const { node, suffix, dataDir, address, labels, containerd, networkNamespace, healthAddress = address } = settings;
  const spec = (role: Role, args: readonly string[], healthUrl: string): ProcessSpec => ({
    name: `${role}${suffix}`,
    role,
    node,
    ...(networkNamespace === undefined ? {} : { networkNamespace }),
    package: role,
    args,
    healthUrl,
  });
  const [kubeletHealth, proxyHealth] = [
    `${healthAddress}:${settings.kubeletHealthPort ?? KUBELET_HEALTH_PORT}`,
    `${healthAddress}:${KUBE_PROXY_HEALTH_PORT}`,
  ];
  const identity = { 'hostname-override': node, 'node-ip': address };
  const kubelet = {
    kubeconfig: join(dataDir, `kubelet${suffix}.kubeconfig`),
    ...identity,
    ...(labels.length === 0 ? {} : { 'node-labels': labels.join(',') }),
    port: String(KUBELET_PORT),
    'authentication-token-webhook': 'true',
    'authorization-mode': 'Webhook',
    'healthz-bind-address': kubeletHealth,
    ...settings.kubelet,
  };
  const proxy = {
    kubeconfig: join(dataDir, 'kube-proxy.kubeconfig'),
    ...identity,
    'healthz-bind-address': proxyHealth,
  };
  const redirections = (containerd === undefined ? [] : redirectionsOf(containerd)).map(
    ({ standard, actual }) => `--redirect-host-path=${standard}=${actual}`,
  );
  return [
    containerd &&
      spec(
        'containerd',
        ['--config', join(containerd.containerdDir, 'config.toml')],
        `unix:${containerdSocket(containerd.runFolder)}`,
      ),
    spec('kubelet', [...toArgs(kubelet), ...redirections], `http://${kubeletHealth}/healthz`),
    settings.kubeProxy &&
      spec('kube-proxy', toArgs({ ...proxy, ...settings.kubeProxy }), `http://${proxyHealth}/livez`),
  ].filter((each) => each !== undefined);
}
