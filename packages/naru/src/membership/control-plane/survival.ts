/** Reports the control plane's machines, and how many of them may fail. */
import { until } from '@naru/component/poll';
import { faults, notes, warnings, type Finding } from '../../health/finding.ts';
import { HealthProbe } from '../../health/health-probe.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { savedCluster } from '../../machine/saved-machine.ts';
import { monitoringPortOf } from '../../spec/ports.ts';
import { remoteMembers } from '../../spec/store-members.ts';
import { entryOf } from '../../store/replacement-plan.ts';
import type { StoreState } from '../../store/store-admin.ts';
import { hasSurplus, storeTolerance } from './plan.ts';

const survives = (failures: number, machines: number): string =>
  `the control plane survives the failure of ${failures} of ${machines} machine${machines === 1 ? '' : 's'}`;

/**
 * One line for each machine whose API server does not respond, then the number of machine failures that the cluster survives.
 * @param state undefined with an external etcd
 * @param silent the addresses of the machines that give no report
 */
export async function describeSurvival(
  { options }: ControlPlane,
  probe: HealthProbe,
  { state, silent = [] }: { readonly state: StoreState | undefined; readonly silent?: readonly string[] | undefined },
): Promise<readonly Finding[]> {
  if (options.machines === undefined) return notes(survives(0, 1));
  const machines = [options.machines.self, ...options.machines.others];
  const answers = await Promise.all(
    machines.map(async ({ server }) => await probe.isHealthy({ role: 'apiserver', healthUrl: `${server}/readyz` })),
  );
  const down = machines.filter((_, i) => answers[i] !== true);
  const spare = Math.max(0, machines.length - down.length - 1);
  const summary =
    state === undefined
      ? `${survives(spare, machines.length)}, as long as etcd has a quorum`
      : state.members === undefined
        ? `the store ${(state.silent ?? []).length > 0 ? 'does not confirm a' : 'has no'} quorum`
        : survives(Math.min(spare, storeTolerance(machines, state)), machines.length);
  const blocked = machines.filter((each) => !down.includes(each) && silent.includes(each.address));
  return [
    ...down.flatMap(({ name, address }) => faults(`the API server of machine ${name} (${address}) is not ready`)),
    ...blocked.flatMap(({ name, server }) =>
      warnings(
        `warning: port ${monitoringPortOf(server)} of machine ${name} does not respond, so its settings are not compared`,
      ),
    ),
    ...notes(summary),
  ];
}

const TIMEOUT_MS = 60_000;
const POLL_MS = 500;

/**
 * Waits until the first machine has given up the member that a joined machine replaces, since until then its failure could cost
 * the quorum. @returns a description of the control plane's fault tolerance
 */
export async function awaitMembership(dataDir: string, signal: AbortSignal): Promise<readonly Finding[]> {
  const isSettled = async (): Promise<boolean> => {
    const controlPlane = await savedCluster(dataDir);
    await using probe = await HealthProbe.open(controlPlane);
    if (controlPlane.etcd !== undefined || signal.aborted) return true;
    const { members } = await probe.store.state();
    // A machine that has abandoned its join has no member.
    const others = (controlPlane.options.machines?.others ?? []).filter((machine) =>
      remoteMembers(machine).some((each) => entryOf(each, members) !== undefined),
    );
    const areListed = members?.every((entry) => controlPlane.allMembers.some((each) => entryOf(each, [entry])));
    return areListed === true && !others.some((machine) => hasSurplus(machine, others.length));
  };
  await until(isSettled, TIMEOUT_MS, { intervalMs: POLL_MS });
  const controlPlane = await savedCluster(dataDir);
  await using probe = await HealthProbe.open(controlPlane);
  const state = controlPlane.etcd === undefined ? await probe.store.state() : undefined;
  return await describeSurvival(controlPlane, probe, { state });
}
