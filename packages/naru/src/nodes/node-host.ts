/** The host resources that the nodes of a data directory need. */
import { UsageError } from '@naru/component';
import { removeCgroupOrSlice, removeTree, restorePropagation, unmountTree } from '@naru/node';
import { HostKeeper, type HostState } from '../host/host-keeper.ts';
import type { ImageStore } from '../host/images/image-store.ts';
import { ownedMachine, ownsMachine, type Claimant } from '../host/machine-claim.ts';
import { findLeftovers } from '../host/processes/process-table.ts';
import type { ProcessSpec } from '../spec/process-spec.ts';

/** The resources of running nodes, which stay set up until disposal. */
export interface PreparedHost extends AsyncDisposable, Pick<HostKeeper, 'faults'> {
  /** Resolves once the nodes have their images, or after a limited time. */
  readonly settled?: () => Promise<void>;
}

export interface NodeHost {
  /** @throws UsageError if the host does not meet the requirements; RefusedError if another data directory owns the resources */
  check(): Promise<void> | void;
  /** Sets up the network and the runtimes. Disposal releases them, unless a supervisor that failed to take over has left processes. */
  prepare(): Promise<PreparedHost | undefined>;
  /**
   * Removes the containers, network, cgroups and run directory, but keeps the images. Does nothing if another data directory owns them.
   * @returns whether there was something to remove
   */
  release(): Promise<boolean>;
  /** @throws UsageError or RefusedError if naru cannot manage the images of these nodes */
  imageStores(): Promise<readonly ImageStore[]>;
  /** Sets up the routes and firewall rules that let other hosts reach the nodes. */
  openToJoinedHosts?(): Promise<void>;
  /** Moves the volumes that the machine has kept from another role to where its node looks for them. */
  adoptVolumes?(): Promise<void>;
  /** For `naru reset`: removes what outlasts a release. @returns a message for each part that remains */
  removePods?(processes: readonly ProcessSpec[]): Promise<readonly string[]>;
}

/** For nodes that need nothing from the host. */
export const withoutResources = (runtime: string): NodeHost => ({
  check: () => undefined,
  prepare: async () => await Promise.resolve(undefined),
  release: async () => await Promise.resolve(false),
  imageStores() {
    throw new UsageError(
      `the ${runtime} runtime does not run images; create a cluster with --runtime docker or containerd`,
    );
  },
});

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
