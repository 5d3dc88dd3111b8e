/** The processes of one node, whatever its kind. */
import { join } from 'node:path';
import { hostCidrOf, splitDualStack } from '@naru/api';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { containerdSocket } from '../spec/host-runtime.ts';
import { redirectionsOf, type NodeDirectories } from '../spec/node-directories.ts';
import type { ClusterOptions } from '../spec/options.ts';
import { ANY_ADDRESS, KUBE_PROXY_HEALTH_PORT, KUBELET_HEALTH_PORT, KUBELET_PORT, portOffsets } from '../spec/ports.ts';
import { toArgs, type Flags, type ProcessSpec, type Role } from '../spec/process-spec.ts';

/** Replaces the kubelet's defaults, which a developer's nearly full disk would meet. `diskThresholdArgs` adds to it. */
export const EVICTION_HARD = 'memory.available<100Mi';

export const imageAdviceFlag = ({ imageAdvice }: ClusterOptions): Flags =>
  imageAdvice === undefined ? {} : { 'image-advice': imageAdvice };

/** The value of a kube-proxy's --nodeport-addresses. */
export const nodePortAddresses = (addresses: readonly string[]): string =>
  [...new Set(addresses)].map((each) => (each === ANY_ADDRESS ? `${each}/0` : hostCidrOf(each))).join();

/**
 * The flags of a kube-proxy in the control plane's network namespace.
 * @param own a dual-stack list
 * @param servesHost whether it also serves NodePorts on localhost and the --listen addresses
 * @param reserved more ports that Services may not take
 */
export function hostProxyFlags(
  options: ClusterOptions,
  own: string,
  { servesHost, reserved = [] }: { servesHost: boolean; reserved?: readonly number[] },
): Flags {
  const { portBase, listen, listenIpv6, ipFamily = 'ipv4' } = options;
  const ofHost = servesHost ? [LOOPBACK, listen, ipFamily === 'ipv4' ? undefined : '::1', listenIpv6] : [];
  const controlPlane = `${portBase}-${portBase + portOffsets.last}`;
  return {
    'nodeport-addresses': nodePortAddresses([...splitDualStack(own), ...ofHost.filter((each) => each !== undefined)]),
    'reserved-ports': [controlPlane, KUBELET_HEALTH_PORT, KUBELET_PORT, KUBE_PROXY_HEALTH_PORT, ...reserved].join(),
  };
}

/** The settings that a node's runtime adds to its processes. */
export interface RuntimeSettings {
  /** The node's IPs, as a dual-stack list. */
  readonly address: string;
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
