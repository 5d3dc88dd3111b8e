import type { Test } from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { announcerOf, awaitAllPods, nodeOn, type Application } from './application.ts';
import { describeFailures, firstSuccessMs, lastingSuccessMs, longestGapMs, nowMs } from './attempts.ts';
import type { MachineCluster } from './machine-cluster.ts';
import { documented } from './manual-commands.ts';
import type { Probes } from './probes.ts';
import { printDuration } from './scenario.ts';

const LOAD_BALANCER = 'LoadBalancer';

export interface Failure {
  readonly victim: string;
  readonly controlPlane: readonly string[];
  readonly workers: readonly string[];
  readonly application: Application;
  /** Further checks while the machine is off. */
  readonly whileOff?: () => Promise<void>;
}

/** Asserts that every API server of the probes still acknowledges writes, and prints its longest outage. */
export async function checkWrites(t: Test, probes: Probes, when: string, sinceMs: number): Promise<void> {
  await t.resolves(probes.answered(probes.namesOf('write'), nowMs()), `writes continue ${when}`);
  for (const name of probes.namesOf('write'))
    printDuration(
      t,
      `${name}: the longest time without an acknowledged write ${when}`,
      longestGapMs(probes.of(name), sinceMs),
    );
}

/** The time from `since` until a node has renewed its Lease. */
async function leaseRenewalMs(cluster: MachineCluster, machine: string, node: string, since: number): Promise<number> {
  return await eventually(async () => {
    const time = await cluster.get(machine, '{.spec.renewTime}', `lease/${node}`, '--namespace=kube-node-lease');
    return Date.parse(time) > since && Date.parse(time) - since;
  });
}

/**
 * Cuts a machine off, measures how soon the others serve again, kills it, and brings it back.
 *
 * @returns whether it was announcing the LoadBalancer address
 */
export async function failMachine(t: Test, cluster: MachineCluster, failure: Failure): Promise<boolean> {
  const { victim, controlPlane, workers, application, whileOff } = failure;
  const { machines } = cluster;
  const [servers, nodes] = [controlPlane, [...controlPlane, ...workers]].map((all) =>
    all.filter((each) => each !== victim),
  ) as [string[], string[]];
  const [survivor = ''] = servers;
  const isControlPlane = controlPlane.includes(victim);

  await using probes = cluster.probes();
  // Whatever the isolated API server acknowledges must survive too.
  await using isolated = cluster.probes();
  const fromClient = { ...(await cluster.writesTo(servers)), [LOAD_BALANCER]: application.loadBalancer };
  await Promise.all([
    probes.add({ machine: 'client' }, fromClient),
    ...nodes.map(async (each) => await probes.add(nodeOn(each), { [`DNS from ${each}`]: application.dns })),
    ...(isControlPlane ? [isolated.add({ machine: victim }, { local: cluster.localWrites(victim) })] : []),
  ]);
  const announcer = await announcerOf(cluster, application.loadBalancerAddress, [...controlPlane, ...workers]);
  t.comment(`${announcer} announces the LoadBalancer address`);

  await machines.cut(victim);
  const [cutMs, cutTime] = [nowMs(), Date.now()];
  using _report = {
    [Symbol.dispose]: () => {
      for (const line of describeFailures(probes.attempts, cutMs)) t.comment(line);
    },
  };
  const recovery = [
    probes.answered([...probes.namesOf('write'), LOAD_BALANCER], cutMs),
    probes.steady(probes.namesOf('dns'), cutMs),
  ];
  await t.resolves(Promise.all(recovery), 'the API, DNS and the LoadBalancer address answer again');
  await machines.powerOff(victim);
  for (const each of workers.filter((worker) => worker !== victim))
    printDuration(t, `the time until ${each} renews its Lease`, await leaseRenewalMs(cluster, survivor, each, cutTime));
  await whileOff?.();
  await checkWrites(t, probes, 'after the cut', cutMs);
  await t.resolves(probes.steady(probes.namesOf('dns'), cutMs), 'DNS keeps answering');
  for (const name of probes.namesOf('dns'))
    printDuration(t, `${name}: the time until every query is answered`, lastingSuccessMs(probes.of(name), cutMs));
  // The dead machine's pods remain endpoints until its node is NotReady, so their share of the requests still fails.
  printDuration(t, 'the time until the LoadBalancer address answers', firstSuccessMs(probes.of(LOAD_BALANCER), cutMs));

  const bootMs = nowMs();
  await machines.boot(victim);
  await machines.naru(victim, ...(isControlPlane ? await documented('up --data-dir') : ['join', '--detach']));
  await cluster.survives(survivor, `1 of ${controlPlane.length}`);
  await awaitAllPods(cluster, survivor, application.loadBalancer);
  await checkWrites(t, probes, `while ${victim} returns`, bootMs);
  return announcer === victim;
}
