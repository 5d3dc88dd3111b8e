/** Nodes that are network namespaces on this host, each with a containerd. */
import { splitDualStack } from '@naru/api';
import { isWithin } from '@naru/node/host-paths';
import { commandLine } from '../../base/terminal.ts';
import type { Place } from '../../places/place.ts';
import { isDisabled } from '../../spec/addons.ts';
import { rangesOf } from '../../spec/address-ranges.ts';
import {
  CONTAINER_NODES_MAX,
  containerNetwork,
  inClusterFamilies,
  resolvConfOf,
  sharedNetwork,
  type ContainerNetwork,
  type ContainerNode,
} from '../../spec/container-network.ts';
import { chosenPrivatePaths, withDirectories } from '../../spec/node-directories.ts';
import type { ClusterOptions } from '../../spec/options.ts';
import type { Problem } from '../../spec/problems.ts';
import { containerNodeFlags, PULLS_IMAGES, routedNetwork } from '../image-nodes.ts';
import { imageAdviceFlag, nodePortAddresses } from '../node-processes.ts';
import type { AdviceContext, ClusterNodes } from '../nodes.ts';
import { autoscaledNodes } from '../shared-nodes.ts';
import { containerNodesHost } from './namespace-setup.ts';

function settingsOf(node: ContainerNode, i: number, network: ContainerNetwork, options: ClusterOptions, place: Place) {
  const pulls = options.egress === true;
  const address = inClusterFamilies(
    network,
    network.links.map(({ nodeAddresses }) => nodeAddresses[i - 1]),
  );
  const containerd = withDirectories(node, i, options);
  const own = containerNodeFlags(containerd, { ...network, cni: options.cni }, { pulls });
  const kubelet = {
    ...imageAdviceFlag(options),
    ...own.kubelet,
    'add-node-host-entry': 'true',
    'warn-shared-host-paths': String(options.nodes > 1),
    // Without egress, the host's resolvers are unreachable. A DNS server in a pod needs one that is never kube-dns.
    ...(pulls && !isDisabled('cluster-dns', options) ? {} : { 'resolv-conf': resolvConfOf(network) }),
    ...(place.lacksCgroups === true && { 'cgroup-driver': 'none' }),
  };
  const kubeProxy = { 'nodeport-addresses': nodePortAddresses(splitDualStack(address)), ...own.kubeProxy };
  return { address, kubelet, kubeProxy, containerd, networkNamespace: node.namespace, healthAddress: node.address };
}

function problems(options: ClusterOptions): readonly Problem[] {
  const { nodes, dataDir } = options;
  const overlapping = chosenPrivatePaths(options).find((each) => isWithin(dataDir, each) || isWithin(each, dataDir));
  return [
    nodes > CONTAINER_NODES_MAX &&
      `--nodes ${nodes}: --runtime containerd supports at most ${CONTAINER_NODES_MAX} nodes`,
    overlapping && `--private-host-path ${overlapping} overlaps the data directory ${dataDir}`,
  ];
}

const withoutEgress = (context: AdviceContext): string =>
  `The nodes have no egress. Import images with \`${commandLine('load FILE', context)}\`, or stop this cluster and run: ${commandLine('up --egress', context)}`;

export function namespaceNodes(options: ClusterOptions, place: Place): ClusterNodes {
  const network = containerNetwork(options);
  const routed = routedNetwork(network);
  const { hostAddress, hostIpv6 } = routed;
  const hasEgress = options.egress === true;
  // These nodes are not on the LAN, so the host announces for them.
  const announcing = {
    'announce-load-balancers': 'true',
    'announce-for-nodes': network.nodes.map(({ name }) => name).join(),
  };
  return {
    ...routed,
    pods: 'containers',
    settings: network.nodes.map((node, i) => settingsOf(node, i + 1, network, options, place)),
    shared: options.nodeGroups === undefined ? undefined : autoscaledNodes(options),
    hasEgress,
    hostProxy: { address: hostAddress, ipv6Address: hostIpv6, flags: options.listen === undefined ? {} : announcing },
    joinNetwork: sharedNetwork(options),
    routes: place.namespaces ? undefined : { ranges: rangesOf(options), devices: [network.hostInterface] },
    relaysRegistries: true,
    ownOptions: ['privateHostPaths'],
    problems: problems(options),
    adviseOnImages: hasEgress ? undefined : withoutEgress,
    notice: () => [
      hasEgress
        ? PULLS_IMAGES
        : 'Runtime: containerd. Import images with `naru load`, or restart with --egress to pull from registries.',
    ],
    openHost: (context) => containerNodesHost(network, options, place, context),
  };
}
