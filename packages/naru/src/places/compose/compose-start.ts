/** Follows the start of a Compose cluster. It has no supervisor, so the states of its processes come from their health checks. */
import { systemClock, type Clock } from '@naru/component';
import type { CommandContext } from '../../base/terminal.ts';
import { faults, type Finding } from '../../health/finding.ts';
import type { HealthProbe } from '../../health/health-probe.ts';
import { Readiness } from '../../health/readiness.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import type { ProcessStatus } from '../../supervisor/processes/managed-process.ts';
import { showProgress, type Progress } from '../../supervisor/progress.ts';

/** Nodes are briefly unreachable at every start, so the reasons are printed only after this long. */
const EXPLAIN_AFTER_MS = 30_000;
const PAUSE_MS_MIN = 250;
const PAUSE_MS_MAX = 5_000;
/**
 * The pause after a check, as a multiple of its duration. This process, the store and the API servers have priority over the nodes.
 * On a busy host, frequent checks would take the CPU from the nodes that they wait for.
 */
const PAUSE_FACTOR = 5;

/** Checks the store and the API server first, since everything else depends on them. */
async function probeProcesses(processes: readonly ProcessSpec[], probe: HealthProbe): Promise<ProcessStatus[]> {
  const healthy = new Set<ProcessSpec>();
  const check = async (group: readonly ProcessSpec[]): Promise<unknown> =>
    await Promise.all(group.map(async (each) => (await probe.isHealthy(each)) && healthy.add(each)));
  const servers = processes.filter(({ role }) => role === 'kv' || role === 'apiserver');
  await check(servers);
  if ([...healthy].some(({ role }) => role === 'apiserver'))
    await check(processes.filter((each) => !servers.includes(each)));
  return processes.map((each) => ({ ...each, state: healthy.has(each) ? 'running' : 'starting', restarts: 0 }));
}

/** @returns the processes of the ready cluster, of which a minority of the store's members may be down; undefined if the signal aborts */
export async function waitUntilReady(
  { processes, nodeCount }: { readonly processes: readonly ProcessSpec[]; readonly nodeCount: number },
  probe: HealthProbe,
  context: Pick<CommandContext, 'print' | 'signal'>,
  clock: Pick<Clock, 'monotonic' | 'sleep'> = systemClock,
): Promise<readonly ProcessStatus[] | undefined> {
  const startedMs = clock.monotonic();
  let reasons: readonly Finding[] = [];
  let pauseMs = 0;
  const readiness = new Readiness(nodeCount, async () => {
    // Unlike a supervisor, this process may restart while the kubelets keep running, so their heartbeats tell nothing.
    const states = await probe.nodeStates();
    reasons = states.flatMap(({ name, reason }) => (reason === undefined ? [] : faults(`${name}: ${reason}`)));
    return (await probe.admitsPods()) ? states.flatMap(({ name, reason }) => (reason === undefined ? name : [])) : [];
  });
  const status = async (): Promise<Progress> => {
    if (pauseMs > 0) await clock.sleep(pauseMs, { signal: context.signal }).catch(() => undefined);
    const checkedMs = clock.monotonic();
    const states = await probeProcesses(processes, probe);
    await readiness.update(states);
    pauseMs = Math.max(PAUSE_MS_MIN, Math.min(PAUSE_FACTOR * (clock.monotonic() - checkedMs), PAUSE_MS_MAX));
    return { ready: readiness.seconds !== undefined, processes: states };
  };
  const causes = async (): Promise<readonly Finding[]> =>
    await Promise.resolve(clock.monotonic() - startedMs > EXPLAIN_AFTER_MS ? reasons : []);
  return (await showProgress({ status, causes }, { processes, timeoutMs: 0 }, context))?.processes;
}
