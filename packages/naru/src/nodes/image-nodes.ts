/** What the nodes that run images have in common, whether they are namespaces or the host itself. */
import { join } from 'node:path';
import { splitDualStack } from '@naru/api';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import {
  inClusterFamilies,
  type ClusterNetwork,
  type ContainerNetwork,
  type ContainerNode,
  type Link,
} from '../spec/container-network.ts';
import {
  cniConfigFile,
  cniConfigOf,
  cniTemplateOf,
  containerdSocket,
  ownerOf,
  pauseImageName,
  type HostRuntime,
} from '../spec/host-runtime.ts';
import type { Flags } from '../spec/process-spec.ts';

const KUBE_PROXY_METRICS_PORT = 10_249;

export const PULLS_IMAGES = 'Runtime: containerd. Nodes pull images from registries.';

/** The addresses of a cluster whose pods are containers. */
export function routedNetwork(all: ContainerNetwork) {
  const { links, hostAddress, serviceCidr, loadBalancerCidr, podCidr, kubernetesServiceIp, dnsServiceIp } = all;
  const ofLinks = (pick: (link: Link) => string): string => inClusterFamilies(all, links.map(pick));
  const ingressAddress = ofLinks((link) => link.ingressAddress);
  return {
    network: { serviceCidr, loadBalancerCidr, podCidr, kubernetesServiceIp, dnsServiceIp, ingressAddress },
    hostAddress,
    hostIpv6: links.find(({ family }) => family === 'IPv6')?.hostAddress,
    // The first machine has these addresses, and the others have routes to them.
    hostTargets: splitDualStack(ofLinks((link) => link.hostAddress)),
    apiserverAddresses: links[0]?.apiserverAddresses,
  };
}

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
