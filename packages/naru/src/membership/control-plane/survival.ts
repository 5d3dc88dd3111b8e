/** Reports the control plane's machines, and how many of them may fail. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Topology } from '../../spec/topology.ts';
import { savedCluster } from '../../state/saved-options.ts';
import { HealthProbe } from '../../supervisor/health.ts';
import { hasSurplus, storeTolerance } from './plan.ts';

export const REMOVED = 'this machine has been removed from the control plane; run `naru reset` on it';

const survives = (failures: number, machines: number): string =>
  `the control plane survives the failure of ${failures} of ${machines} machine${machines === 1 ? '' : 's'}`;

/** One line for each machine whose API server does not respond, then the number of machine failures that the cluster survives. */
export async function describeSurvival({ options, etcd }: Topology, probe: HealthProbe): Promise<readonly string[]> {
  if (options.machines === undefined) return [survives(0, 1)];
  if (etcd === undefined && options.machines.self.members.length === 0) return [REMOVED];
  const machines = [options.machines.self, ...options.machines.others];
  const [state, ...answers] = await Promise.all([
    etcd === undefined ? probe.store.state() : undefined,
    ...machines.map(async ({ server }) => await probe.isHealthy({ role: 'apiserver', healthUrl: `${server}/readyz` })),
  ]);
  const down = machines.filter((_, i) => answers[i] !== true);
  const spare = Math.max(0, machines.length - down.length - 1);
  const summary =
    state === undefined
      ? `${survives(spare, machines.length)}, as long as etcd has a quorum`
      : state.members === undefined
        ? 'the store has no quorum'
        : survives(Math.min(spare, storeTolerance(machines, state)), machines.length);
  return [...down.map(({ name, address }) => `the API server of machine ${name} (${address}) is not ready`), summary];
}

const TIMEOUT_MS = 60_000;
const POLL_MS = 500;

/**
 * Waits until the first machine has given up the member that a joined machine replaces, since until then its failure could cost
 * the quorum. @returns what the control plane survives
 */
export async function awaitMembership(dataDir: string, signal: AbortSignal): Promise<readonly string[]> {
  for (const deadline = performance.now() + TIMEOUT_MS; ; await delay(POLL_MS)) {
    const topology = await savedCluster(dataDir);
    await using probe = await HealthProbe.open(topology);
    const others = topology.options.machines?.others ?? [];
    const isSettled =
      topology.etcd !== undefined ||
      (!others.some((machine) => hasSurplus(machine, others.length)) &&
        (await probe.store.state()).members?.length === topology.allMembers.length);
    if (isSettled || signal.aborted || performance.now() > deadline) return await describeSurvival(topology, probe);
  }
}
