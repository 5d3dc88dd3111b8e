import { setTimeout as delay } from 'node:timers/promises';
import { findCluster } from '../find-cluster.ts';
import { HealthProbe } from '../supervisor/health.ts';
import { hasSurplus } from './plan.ts';
import { describeSurvival } from './survival.ts';

const TIMEOUT_MS = 60_000;
const POLL_MS = 500;

/**
 * Waits until the first machine has given up the member that a joined machine replaces, since until then its failure could cost
 * the quorum. @returns what the control plane survives
 */
export async function awaitMembership(dataDir: string, signal: AbortSignal): Promise<readonly string[]> {
  for (const deadline = performance.now() + TIMEOUT_MS; ; await delay(POLL_MS)) {
    const topology = await findCluster(dataDir);
    await using probe = await HealthProbe.open(topology);
    const others = topology.options.machines?.others ?? [];
    const isSettled =
      topology.etcd !== undefined ||
      (!others.some((machine) => hasSurplus(machine, others.length)) &&
        (await probe.store.state()).members?.length === topology.allMembers.length);
    if (isSettled || signal.aborted || performance.now() > deadline) return await describeSurvival(topology, probe);
  }
}
