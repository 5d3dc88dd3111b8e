import type { HostContext } from '../../base/terminal.ts';
import { ContainerRuntimes, requireContainers } from '../../host/containerd/container-runtimes.ts';
import { containerdImages } from '../../host/containerd/containerd-images.ts';
import { killStrayContainers } from '../../host/containerd/stray-containers.ts';
import { setUpHost } from '../../host/host-keeper.ts';
import type { ImageStore } from '../../host/images/image-store.ts';
import { claimedRanges, claimMachine, refuseOtherOwner } from '../../host/machine-claim.ts';
import { relayDns } from '../../host/network/dns-relay.ts';
import { setSysctl } from '../../host/network/kernel-settings.ts';
import { loopbackPorts } from '../../host/registries/registry-hosts.ts';
import { missingAsRoot, missingRequirements, refuseMissing } from '../../host/requirements.ts';
import { clusterRoot } from '../../places/rootless/namespace-processes.ts';
import { isDisabled } from '../../spec/addons.ts';
import { rangesOf } from '../../spec/address-ranges.ts';
import type { ContainerNodes } from '../../spec/cluster-spec.ts';
import { containerNetwork, type ContainerNetwork } from '../../spec/container-network.ts';
import { containerdSocket } from '../../spec/host-runtime.ts';
import { withDirectories } from '../../spec/node-directories.ts';
import { portOffsets } from '../../spec/ports.ts';
import { lastGoodOptions } from '../../state/saved-options.ts';
import { keepHost, releasedAtExit, releaseResources, removeRunDir, type NodeHost } from '../node-host.ts';
import { relayLoopback } from './loopback-relay.ts';
import { createNamespaces, diagnoseNetwork, hostParts, removeNetwork, type ExternalAccess } from './machine-network.ts';

/** @param root the cluster's root directory, if it has a mount namespace of its own */
export const imageStoresOf = ({ nodes }: ContainerNetwork, root = ''): readonly ImageStore[] =>
  nodes.map(({ name, runFolder }) => containerdImages(name, containerdSocket(root + runFolder)));

/** The host resources of container nodes. */
export function containerNodesHost({ network, options }: ContainerNodes, { env, print }: HostContext): NodeHost {
  const { dataDir, portBase, listen, rootless, cni, registries = {} } = options;
  const claimant = { runDir: network.runFolder, dataDir, ranges: rangesOf(options) };
  const removeAll = async (): Promise<void> => {
    await killStrayContainers(network);
    await removeNetwork(containerNetwork({ ...options, ...claimedRanges(network.runFolder) }), portBase);
    await removeRunDir(claimant, network.cgroup);
  };
  return {
    check() {
      refuseMissing('--runtime containerd', missingRequirements(env));
      if (rootless === undefined) refuseOtherOwner(claimant);
    },
    async prepare() {
      const plugins = requireContainers(env, '--runtime containerd');
      await claimMachine(claimant, removeAll);
      await using resources = releasedAtExit(claimant, removeAll);
      // Docker disables IPv6 in a container whose network has none.
      if (options.launcher !== undefined && options.ipFamily !== undefined)
        await setSysctl('net.ipv6.conf.all.disable_ipv6', network.runFolder, '0');
      const dnsPort = portBase + portOffsets.clusterDns;
      let isJoinable = options.joinable === true;
      const access: ExternalAccess = {
        portBase,
        sharesFirewall: rootless === undefined && options.launcher === undefined,
        hasEgress: options.egress === true,
        needsDefaultRoute: cni === 'none',
        async machines() {
          isJoinable ||= listen !== undefined && (await lastGoodOptions(dataDir))?.joinable === true;
          return isJoinable ? listen : undefined;
        },
        poolHost: options.loadBalancerPool === undefined ? undefined : listen,
      };
      await createNamespaces(network, access);
      const parts = hostParts(network, access);
      await setUpHost(parts);
      if (options.egress === true && isDisabled('cluster-dns', options))
        for (const { hostAddress: host } of network.links) resources.use(await relayDns({ host, port: dnsPort }));
      const nodes = network.nodes.map((node, i) => withDirectories(node, i + 1, options));
      const namespaces = nodes.map(({ namespace }) => namespace);
      resources.use(await relayLoopback(namespaces, loopbackPorts(registries), env));
      const disableCgroup = rootless?.cgroups === 'none';
      resources.use(await ContainerRuntimes.prepare(nodes, { plugins, cni, registries, disableCgroup, print }));
      const diagnose = async () => [...missingAsRoot(env), ...(await diagnoseNetwork(network, access))];
      return keepHost(resources, { parts, diagnose }, print);
    },
    release: async () => await releaseResources(claimant, removeAll),
    async imageStores() {
      const root = rootless === undefined ? '' : await clusterRoot(dataDir);
      if (root === '') refuseOtherOwner(claimant);
      return imageStoresOf(network, root);
    },
  };
}
