/** The host resources that the nodes of a data directory need. */
import { removeCgroupOrSlice, removeTree, restorePropagation, unmountTree } from '@naru/node';
import { HostKeeper, type HostState } from '../host/host-keeper.ts';
import type { ImageStore } from '../host/images/image-store.ts';
import { ownedMachine, ownsMachine, type Claimant } from '../host/machine-claim.ts';
import { findLeftovers } from '../host/processes/process-table.ts';

/** The resources of running nodes, which stay set up until disposal. */
export type PreparedHost = AsyncDisposable & Pick<HostKeeper, 'faults'>;

export interface NodeHost {
  /** @throws UsageError if the host does not meet the requirements; RefusedError if another data directory owns the resources */
  check(): void;
  /** Sets up the network and the runtimes. Disposal releases them, unless a supervisor that failed to take over has left processes. */
  prepare(): Promise<PreparedHost | undefined>;
  /**
   * Removes the containers, network, cgroups and run directory, but keeps the images. Does nothing if another data directory owns them.
   * @returns whether there was something to remove
   */
  release(): Promise<boolean>;
  /** @throws UsageError or RefusedError if naru cannot manage the images of these nodes */
  imageStores(): Promise<readonly ImageStore[]>;
}

/** A stack whose disposal releases the resources, unless a supervised process is left. */
export function releasedAtExit(claimant: Claimant, removeAll: () => Promise<void>): AsyncDisposableStack {
  const resources = new AsyncDisposableStack();
  resources.defer(async () => {
    if ((await findLeftovers(claimant.dataDir)).length === 0) await releaseResources(claimant, removeAll);
  });
  return resources;
}

/** Takes over the resources, and keeps the host's state until they are released. */
export function keepHost(
  resources: AsyncDisposableStack,
  state: HostState,
  print: (line: string) => void,
): PreparedHost {
  const keeper = resources.use(new HostKeeper(state, print));
  const owned = resources.move();
  return { faults: async () => await keeper.faults(), [Symbol.asyncDispose]: async () => await owned.disposeAsync() };
}

export async function releaseResources(claimant: Claimant, removeAll: () => Promise<void>): Promise<boolean> {
  if (!ownsMachine(claimant) && !ownedMachine(claimant)) return false;
  await removeAll();
  return true;
}

/** The last step of a release. */
export async function removeRunDir({ runDir, dataDir }: Claimant, cgroup: string): Promise<void> {
  await removeCgroupOrSlice(cgroup);
  await restorePropagation(dataDir);
  await unmountTree(runDir);
  await removeTree(runDir);
}
