import { removeCgroupOrSlice, removeTree, restorePropagation, unmountTree } from '@naru/node';
import { relayLoopback } from '../registries/loopback-relay.ts';
import { loopbackPorts } from '../registries/registry-hosts.ts';
import { clusterDnsAddress, containerdDirOf, type ClusterOptions, type Topology } from '../topology.ts';
import type { ContainerNetwork } from './container-network.ts';
import { ContainerRuntimes, requireContainers } from './container-runtimes.ts';
import { claimMachine, isFromEarlierRelease, ownsMachine } from './machine-claim.ts';
import { createNetwork, removeNetwork, serviceRanges } from './machine-network.ts';
import { killStrayContainers } from './stray-containers.ts';
import { removeUnmarkedRoutes } from './unmarked-routes.ts';

type Cluster = Pick<ClusterOptions, 'dataDir' | 'listen'>;

/** The host resources of a cluster with container nodes. Disposal releases them. */
export class ContainerMachine implements AsyncDisposable {
  readonly #resources: AsyncDisposableStack;

  private constructor(resources: AsyncDisposableStack) {
    this.#resources = resources;
  }

  /**
   * Creates the node network and the containerd configurations. Returns undefined for a cluster without container nodes.
   * @throws UsageError that lists all unmet host requirements
   * @throws RefusedError if another cluster has the same port base
   */
  static async prepare(topology: Topology, env: NodeJS.ProcessEnv): Promise<ContainerMachine | undefined> {
    const { containers, options } = topology;
    if (containers === undefined) return undefined;
    const plugins = requireContainers(env, '--runtime containerd');
    const claimant = { runFolder: containers.runFolder, dataDir: options.dataDir };
    if (ownsMachine(claimant)) await removeRoutesOfEarlierRelease(containers, options);
    await claimMachine(claimant, async () => await removeAll(containers, options));
    await using resources = new AsyncDisposableStack();
    resources.defer(async () => {
      await releaseMachine(containers, options);
    });
    await createNetwork(containers, {
      dns: clusterDnsAddress(topology),
      hasEgress: options.egress === true,
      machines: options.joinable === true ? options.listen : undefined,
    });
    const nodes = containers.nodes.map(({ runFolder, bridge }, i) => ({
      containerdDir: containerdDirOf(options.dataDir, i + 1),
      runFolder,
      bridge,
    }));
    const { registries = {} } = options;
    const namespaces = containers.nodes.map(({ namespace }) => namespace);
    resources.use(await relayLoopback(namespaces, loopbackPorts(registries), env));
    const disableCgroup = options.rootless?.cgroups === 'none';
    resources.use(await ContainerRuntimes.prepare(nodes, { plugins, registries, disableCgroup }));
    return new ContainerMachine(resources.move());
  }

  /** Must be called after the cluster's processes have exited. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#resources.disposeAsync();
  }
}

/**
 * Removes the containers, network, cgroups and run directory of a cluster's nodes, but keeps their images. Does nothing if
 * another data directory owns them.
 * @returns whether there was something to remove
 */
export async function releaseMachine(network: ContainerNetwork, cluster: Cluster): Promise<boolean> {
  if (!ownsMachine({ runFolder: network.runFolder, dataDir: cluster.dataDir })) return false;
  await removeAll(network, cluster);
  return true;
}

async function removeAll(network: ContainerNetwork, cluster: Cluster): Promise<void> {
  await killStrayContainers(network);
  await removeRoutesOfEarlierRelease(network, cluster);
  await removeNetwork(network);
  await removeCgroupOrSlice(network.cgroup);
  await restorePropagation(cluster.dataDir);
  await unmountTree(network.runFolder);
  await removeTree(network.runFolder);
}

async function removeRoutesOfEarlierRelease(network: ContainerNetwork, { listen }: Cluster): Promise<void> {
  if (isFromEarlierRelease(network))
    await removeUnmarkedRoutes({ localCidrs: serviceRanges(network), podCidr: network.podCidr, address: listen });
}
