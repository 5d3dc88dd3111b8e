/** A node that is the host itself: that of `--host-node` or `--container-runtime-endpoint`, or of a machine that has joined. */
import { join } from 'node:path';
import { splitDualStack } from '@naru/api';
import { LOOPBACK, nodeName } from '@naru/embedded/cluster-defaults';
import { isDisabled } from '../../spec/addons.ts';
import { containerNetwork, sharedNetwork, type ClusterNetwork } from '../../spec/container-network.ts';
import { builtInImagesOf, loadCommandOf, type HostRuntime } from '../../spec/host-runtime.ts';
import type { JoinOptions } from '../../spec/join-options.ts';
import type { ClusterOptions } from '../../spec/options.ts';
import { containerNodeFlags, PULLS_IMAGES, routedNetwork } from '../image-nodes.ts';
import { hostProxyFlags, type RuntimeSettings } from '../node-processes.ts';
import type { ClusterNodes, NodeIdentity, Nodes } from '../nodes.ts';
import { autoscaledNodes } from '../shared-nodes.ts';
import { nodeIpsOf, resourcesOf, type HostNode } from './host-node.ts';
import { hostNodeHost } from './host-setup.ts';

function notice({ hostRuntime: runtime, runFolder }: HostNode): readonly string[] {
  if (runtime === undefined) return [PULLS_IMAGES];
  const command = runtime.name === 'containerd' ? undefined : loadCommandOf(runtime, builtInImagesOf(runFolder));
  return [
    `Runtime: the host's ${runtime.name}, at ${runtime.socket}.`,
    ...(command === undefined ? [] : [`The examples need the image naru.dev/hello. To load it: ${command}`]),
  ];
}

/** The node uses the host's network, so it can always pull images. */
function hostNodes(node: HostNode): Nodes & { readonly settings: readonly [RuntimeSettings] } {
  const { network, hostRuntime, bridge, localInterface } = node;
  const { kubelet, kubeProxy } = containerNodeFlags(node, network, { pulls: true, hostRuntime });
  const settings = {
    address: nodeIpsOf(node),
    kubelet,
    kubeProxy: { ...kubeProxy, 'announce-load-balancers': 'true' },
    containerd: hostRuntime === undefined ? node : undefined,
    // The standard health ports reveal another kubelet or kube-proxy on this host, whose rules would conflict.
    healthAddress: LOOPBACK,
  };
  return {
    pods: 'containers',
    hostRuntime,
    settings: [settings],
    routes: {
      ranges: network,
      devices: [bridge, 'kube-ipvs0', localInterface?.name ?? []].flat(),
      pluginCidr: network.cni === 'none' ? network.podCidr : undefined,
    },
    notice: () => notice(node),
    openHost: (context) => hostNodeHost(node, context),
  };
}

/** The node of a machine without a control plane. */
export function workerNodes(options: JoinOptions, hostRuntime: HostRuntime | undefined): ReturnType<typeof hostNodes> {
  const { dataDir, nodeName: name, nodeIp, labels } = options;
  const node = { ...options, ...resourcesOf(name), hostRuntime, containerdDir: join(dataDir, 'containerd') };
  return { ...hostNodes(node), identity: { name, address: nodeIp, labels } };
}

interface HostNodeChoice {
  /** Without it, the node has an address of its own, and so survives a change of the host's network. */
  readonly identity: NodeIdentity | undefined;
  readonly hostRuntime: HostRuntime | undefined;
  /** Whether the cluster was created with --host-node. Otherwise its first machine has the node range. */
  readonly lacksNodeRange: boolean;
}

function describeNode(options: ClusterOptions, { identity, hostRuntime }: HostNodeChoice, network: ClusterNetwork) {
  const { dataDir, portBase, registries, listenIpv6, loadBalancerPool } = options;
  const common = { dataDir, portBase, loadBalancerPool, hostRuntime, network: { ...network, cni: options.cni } };
  if (identity !== undefined)
    return {
      ...common,
      ...resourcesOf(identity.name),
      nodeIp: identity.address,
      nodeIpv6: listenIpv6,
      registries,
      containerdDir: join(dataDir, 'containerd-1'),
      // A machine that has replaced the first one may have its address.
      gateway: splitDualStack(identity.nodeGateway).includes(identity.address) ? undefined : identity.nodeGateway,
    };
  const { hostInterface, hostAddress, links, runFolder, cgroup } = containerNetwork({ ...options, nodes: 0 });
  return {
    ...common,
    ...resourcesOf(nodeName(1)),
    nodeIp: hostAddress,
    nodeIpv6: links.find(({ family }) => family === 'IPv6')?.hostAddress,
    containerdDir: join(dataDir, 'containerd'),
    runFolder,
    cgroup,
    localInterface: { name: hostInterface, links },
  };
}

/** The node of a control-plane machine. */
export function controlPlaneHostNodes(options: ClusterOptions, choice: HostNodeChoice): ClusterNodes {
  const { identity, hostRuntime, lacksNodeRange } = choice;
  const { nodeCidr, ...withoutNodeRange } = sharedNetwork(options);
  const joinNetwork = lacksNodeRange ? withoutNodeRange : { ...withoutNodeRange, nodeCidr };
  const node: HostNode = describeNode(options, choice, joinNetwork);
  const { settings, ...nodes } = hostNodes(node);
  const [{ address, kubelet, kubeProxy }] = settings;
  const routed = routedNetwork(containerNetwork({ ...options, nodes: 0 }));
  const balancesOnNodes = lacksNodeRange && !isDisabled('load-balancer', options);
  // The ingress binds ports 80 and 443 only once it has something to serve.
  const reserved = balancesOnNodes && !isDisabled('ingress', options) ? [80, 443] : [];
  const proxy = { ...hostProxyFlags(options, address, { servesHost: true, reserved }), ...kubeProxy };
  return {
    ...nodes,
    ...routed,
    ...(identity && { identity, network: { ...routed.network, ingressAddress: address }, apiserverAddresses: [] }),
    ...(lacksNodeRange && { hostTargets: splitDualStack(address) }),
    ...(balancesOnNodes && { flags: { 'controller-manager': { 'load-balancer-on-nodes': 'true' } } }),
    hostAddress: node.nodeIp,
    hostIpv6: node.nodeIpv6,
    settings: [{ ...settings[0], kubelet: { 'container-runtime': 'remote', ...kubelet }, kubeProxy: proxy }],
    shared: options.nodeGroups === undefined ? undefined : autoscaledNodes(options),
    // A machine that joins namespace nodes inherits their --egress, so that all of the cluster's DNS servers agree.
    hasEgress: lacksNodeRange || hostRuntime !== undefined || options.egress === true,
    joinNetwork,
    problems: [
      lacksNodeRange &&
        options.egress === false &&
        "--egress=false cannot be used with --host-node: the node uses the host's network",
      identity &&
        options.nodes !== 1 &&
        `--nodes ${options.nodes}: ${lacksNodeRange ? 'with --host-node, this host' : 'a machine that has joined'} is one node; add others with \`naru join\``,
      lacksNodeRange &&
        options.nodeCidr &&
        '--node-cidr cannot be used with --host-node: the node has an address of the host',
    ],
  };
}
