/** The API servers' part of `naru status`. */
import { healthCheckFailure } from '../../health/health-probe.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { metricsUrlOf } from '../../spec/process-spec.ts';
import { isFailingProcess } from '../diagnosis.ts';
import type { ProcessStatus } from '../processes/managed-process.ts';

/** A line for each running API server that fails its own readiness check. On the shared port, another would answer for it. */
export async function describeUnreadyServers(
  controlPlane: ControlPlane,
  processes: readonly ProcessStatus[],
): Promise<readonly string[]> {
  // The supervisor's diagnosis then includes them.
  if (processes.some(isFailingProcess)) return [];
  const lines = controlPlane.processes.map(async (spec) => {
    const isRunning = processes.some(({ name, state }) => name === spec.name && state === 'running');
    const metrics = spec.role === 'apiserver' && isRunning ? metricsUrlOf(spec) : undefined;
    const failure = metrics && (await healthCheckFailure(new URL('/readyz', metrics).href));
    return failure === undefined ? [] : [`${spec.name} is not ready (${failure})`];
  });
  return (await Promise.all(lines)).flat();
}
