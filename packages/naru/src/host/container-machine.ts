import { removeCgroupOrSlice, removeTree, restorePropagation, unmountTree } from '@naru/node';
import { findLeftovers } from '../process/process-table.ts';
import type { ContainerNetwork } from '../spec/container-network.ts';
import type { ClusterOptions } from '../spec/options.ts';
import { clusterDnsAddress, containerdDirOf, type Topology } from '../spec/topology.ts';
import { ContainerRuntimes, requireContainers } from './containerd/container-runtimes.ts';
import { killStrayContainers } from './containerd/stray-containers.ts';
import { claimMachine, isFromEarlierRelease, ownsMachine } from './machine-claim.ts';
import { createNetwork, removeNetwork, serviceRanges } from './network/machine-network.ts';
import { markRoutes } from './network/unmarked-routes.ts';
import { relayLoopback } from './registries/loopback-relay.ts';
import { loopbackPorts } from './registries/registry-hosts.ts';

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
  static async prepare(
    topology: Topology,
    { env, print }: { readonly env: NodeJS.ProcessEnv; readonly print: (line: string) => void },
  ): Promise<ContainerMachine | undefined> {
    const { containers, options } = topology;
    if (containers === undefined) return undefined;
    const plugins = requireContainers(env, '--runtime containerd');
    const claimant = { runFolder: containers.runFolder, dataDir: options.dataDir };
    if (ownsMachine(claimant)) await markRoutesOfEarlierRelease(containers, options);
    await claimMachine(claimant, async () => await removeAll(containers, options));
    await using resources = new AsyncDisposableStack();
    resources.defer(async () => {
      if ((await findLeftovers(options.dataDir)).length === 0) await releaseMachine(containers, options);
    });
    await createNetwork(containers, {
      dns: clusterDnsAddress(topology),
      hasEgress: options.egress === true,
      machines: options.joinable === true ? options.listen : undefined,
      poolHost: options.loadBalancerPool === undefined ? undefined : options.listen,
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
    resources.use(await ContainerRuntimes.prepare(nodes, { plugins, registries, disableCgroup, print }));
    return new ContainerMachine(resources.move());
  }

  /** Keeps the resources while supervised processes run, which a supervisor that failed to take over has left. */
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
  await markRoutesOfEarlierRelease(network, cluster);
  await removeNetwork(network);
  await removeCgroupOrSlice(network.cgroup);
  await restorePropagation(cluster.dataDir);
  await unmountTree(network.runFolder);
  await removeTree(network.runFolder);
}

async function markRoutesOfEarlierRelease(network: ContainerNetwork, { listen }: Cluster): Promise<void> {
  if (isFromEarlierRelease(network))
    await markRoutes({ localCidrs: serviceRanges(network), podCidr: network.podCidr, address: listen });
}
