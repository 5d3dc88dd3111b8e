import { removeCgroup, removeFolder } from '@naru/component';
import { clusterDnsAddress, containerdFolder, type Topology } from '../topology.ts';
import type { ContainerNetwork } from './container-network.ts';
import { ContainerRuntimes, requireContainers } from './container-runtimes.ts';
import { createNetwork, removeNetwork } from './machine-network.ts';
import { killStrayContainers } from './stray-containers.ts';

/** What a cluster with container nodes needs of this machine, and gives back. */
export class ContainerMachine implements AsyncDisposable {
  readonly #network: ContainerNetwork;
  readonly #runtimes: ContainerRuntimes;

  private constructor(network: ContainerNetwork, runtimes: ContainerRuntimes) {
    this.#network = network;
    this.#runtimes = runtimes;
  }

  /**
   * Makes the nodes' network and their runtimes' configuration; undefined for a cluster without containers.
   * @throws UsageError that names all that the machine lacks
   */
  static async prepare(topology: Topology, env: NodeJS.ProcessEnv): Promise<ContainerMachine | undefined> {
    const { containers, options } = topology;
    if (containers === undefined) return undefined;
    const plugins = requireContainers(env, '--runtime containerd');
    await createNetwork(containers, {
      dns: options.egress === true ? clusterDnsAddress(topology) : undefined,
      machines: options.joinable === true ? options.listen : undefined,
    });
    const nodes = containers.nodes.map(({ runFolder }, i) => ({
      folder: containerdFolder(options.dataDir, i + 1),
      runFolder,
      bridge: 'cni0',
    }));
    const runtimes = await ContainerRuntimes.prepare(nodes, { dataDir: options.dataDir, plugins });
    return new ContainerMachine(containers, runtimes);
  }

  /** After the cluster's processes have ended. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#runtimes[Symbol.asyncDispose]();
    await releaseMachine(this.#network);
  }
}

/** Gives back what a cluster's nodes have on this machine, whoever made it; their images stay. */
export async function releaseMachine(network: ContainerNetwork): Promise<void> {
  await killStrayContainers(network);
  await removeNetwork(network);
  removeFolder(network.runFolder);
  removeCgroup(network.cgroup);
}
