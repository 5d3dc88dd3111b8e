import type { HostContext } from '../../base/terminal.ts';
import { ContainerRuntimes, requireContainers } from '../../host/containerd/container-runtimes.ts';
import { containerdImages } from '../../host/containerd/containerd-images.ts';
import { killStrayContainers } from '../../host/containerd/stray-containers.ts';
import { setUpHost } from '../../host/host-keeper.ts';
import { copyLoadedImages } from '../../host/images/copy-loaded-images.ts';
import type { ImageStore } from '../../host/images/image-store.ts';
import { claimedRanges, claimMachine, refuseOtherOwner } from '../../host/machine-claim.ts';
import { relayDns } from '../../host/network/dns-relay.ts';
import { setSysctl } from '../../host/network/kernel-settings.ts';
import { loopbackPorts } from '../../host/registries/registry-hosts.ts';
import { missingAsRoot, missingForImagesIn, refuseMissing, unmetRequirements } from '../../host/requirements.ts';
import { describeUnmet } from '../../host/unmet.ts';
import type { Place } from '../../places/place.ts';
import { isDisabled } from '../../spec/addons.ts';
import { rangesOf } from '../../spec/address-ranges.ts';
import { containerNetwork, type ContainerNetwork } from '../../spec/container-network.ts';
import { containerdSocket } from '../../spec/host-runtime.ts';
import { withDirectories } from '../../spec/node-directories.ts';
import type { ClusterOptions } from '../../spec/options.ts';
import { portOffsets } from '../../spec/ports.ts';
import { isJoinable } from '../../state/data-dir.ts';
import { keepHost, releasedAtExit, releaseResources, removeRunDir, type NodeHost } from '../node-host.ts';
import { openToJoinedHosts } from './joined-hosts.ts';
import { relayLoopback } from './loopback-relay.ts';
import { createNamespaces, diagnoseNetwork, hostParts, removeNetwork, type ExternalAccess } from './machine-network.ts';

/** @param root the cluster's root directory, if it has a mount namespace of its own */
const imageStoresOf = ({ nodes }: ContainerNetwork, root = ''): readonly ImageStore[] =>
  nodes.map(({ name, runFolder }) => containerdImages(name, containerdSocket(root + runFolder)));

/** The host resources of container nodes. */
export function containerNodesHost(
  network: ContainerNetwork,
  options: ClusterOptions,
  place: Place,
  { env, print }: HostContext,
): NodeHost {
  const { dataDir, portBase, listen, cni, registries = {} } = options;
  const claimant = { runDir: network.runFolder, dataDir, ranges: rangesOf(options) };
  const nodes = network.nodes.map((node, i) => withDirectories(node, i + 1, options));
  const removeAll = async (): Promise<void> => {
    await killStrayContainers(network);
    await removeNetwork(containerNetwork({ ...options, ...claimedRanges(network.runFolder) }), portBase);
    await removeRunDir(claimant, network.cgroup);
  };
  return {
    async check() {
      const ofDisk = nodes.slice(0, 1).flatMap(({ containerdDir }) => missingForImagesIn(containerdDir, registries));
      const missing = [...(await unmetRequirements(env)).map(describeUnmet), ...ofDisk];
      refuseMissing('--runtime containerd', missing);
      if (place.namespaces === undefined) refuseOtherOwner(claimant);
    },
    async prepare() {
      const plugins = requireContainers(env, '--runtime containerd');
      await claimMachine(claimant, removeAll);
      await using resources = releasedAtExit(claimant, removeAll);
      // Docker disables IPv6 in a container whose network has none.
      if (place.mayEnableIpv6 === true && options.ipFamily !== undefined)
        await setSysctl('net.ipv6.conf.all.disable_ipv6', network.runFolder, '0');
      const dnsPort = portBase + portOffsets.clusterDns;
      let isOpen = options.joinable === true;
      const access: ExternalAccess = {
        portBase,
        sharesFirewall: place.isOnHostNetwork,
        hasEgress: options.egress === true,
        needsDefaultRoute: cni === 'none',
        async machines() {
          isOpen ||= listen !== undefined && (await isJoinable(dataDir));
          return isOpen ? listen : undefined;
        },
        poolHost: options.loadBalancerPool === undefined ? undefined : listen,
      };
      await createNamespaces(network, access);
      const parts = hostParts(network, access);
      await setUpHost(parts);
      if (options.egress === true && isDisabled('cluster-dns', options))
        for (const { hostAddress: host } of network.links) resources.use(await relayDns({ host, port: dnsPort }));
      const namespaces = nodes.map(({ namespace }) => namespace);
      resources.use(await relayLoopback(namespaces, loopbackPorts(registries), env));
      const disableCgroup = place.lacksCgroups === true;
      resources.use(await ContainerRuntimes.prepare(nodes, { plugins, cni, registries, disableCgroup, print }));
      const diagnose = async () => [...missingAsRoot(env), ...(await diagnoseNetwork(network, access))];
      const copies = resources.use(copyLoadedImages(imageStoresOf(network), print));
      return { ...keepHost(resources, { parts, diagnose }, print), settled: async () => await copies.settled() };
    },
    release: async () => await releaseResources(claimant, removeAll),
    openToJoinedHosts: async () => await openToJoinedHosts(network, listen ?? ''),
    async imageStores() {
      const root = (await place.namespaces?.root(dataDir)) ?? '';
      if (root === '') refuseOtherOwner(claimant);
      return imageStoresOf(network, root);
    },
  };
}
