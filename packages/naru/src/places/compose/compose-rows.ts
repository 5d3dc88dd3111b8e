import { HealthProbe } from '../../health/health-probe.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import type { StoreStatus } from '../../store/store-status.ts';
import type { Row } from '../../supervisor/status/findings.ts';
import { storeColumn } from '../../supervisor/status/store-state.ts';
import { nodeNames } from './compose-cluster.ts';

/** Rows for a Compose cluster. Only the container engine has PIDs and restart counts, so the state comes from health checks. */
export async function composeRows(
  controlPlane: ControlPlane,
  members: readonly StoreStatus[],
): Promise<readonly Row[]> {
  await using probe = await HealthProbe.open(controlPlane);
  const [nodes, healthy] = await Promise.all([
    probe.nodeStates(),
    Promise.all(controlPlane.processes.map(async (each) => await probe.isHealthy(each))),
  ]);
  // A node's state stays `unknown` if the API server is unreachable.
  const states = new Map(nodeNames.map((name) => [name, 'unknown']));
  for (const { name, state } of nodes) states.set(name, state);
  return [
    ...controlPlane.processes.map(({ name, role }, i) => {
      // A member without quorum fails its health check but still answers status requests, so it counts as running.
      const isRunning = healthy[i] === true || storeColumn(members, name) !== '';
      return { name, role, state: isRunning ? 'running' : 'unavailable' };
    }),
    ...Array.from(states, ([name, state]) => ({ name, role: 'node', state })),
  ];
}
