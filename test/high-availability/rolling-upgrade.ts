import type { Test } from '@naru/testkit/tap';
import { nodeOn, nodePortAt, type Application } from './application.ts';
import { describeFailures, nowMs } from './attempts.ts';
import type { MachineCluster } from './machine-cluster.ts';

/** The PIDs of the application's containers. Unlike the pods' status, they cannot be out of date. */
async function containersOn({ machines }: MachineCluster, machine: string): Promise<string> {
  return await machines.within(machine, 'sh', '-c', 'grep -slx hello /proc/[0-9]*/comm || true');
}

/** Runs `naru upgrade` on one machine after another, while every way to the Service is in use. */
export async function upgradeAll(
  t: Test,
  cluster: MachineCluster,
  options: { controlPlane: readonly string[]; workers: readonly string[]; application: Application },
): Promise<void> {
  const { controlPlane, workers, application } = options;
  const { machines } = cluster;
  const all = [...controlPlane, ...workers];
  const nodePorts = all.map((each) => [`NodePort on ${each}`, nodePortAt(machines.addressOf(each))] as const);
  // For two minutes, conntrack keeps the client's unanswered connections to the pods of failed machines, as it does in Kubernetes.
  // A new connection from one of those ports would go to the same pod.
  await machines.within('client', 'sysctl', '-qw', 'net.ipv4.ip_local_port_range=10000 29999');
  await using traffic = cluster.probes();
  await using writes = cluster.probes();
  await writes.add({ machine: 'client' }, await cluster.writesTo(controlPlane));
  await Promise.all([
    traffic.add({ machine: 'client' }, { LoadBalancer: application.loadBalancer, ...Object.fromEntries(nodePorts) }),
    ...all.map(async (each) => await traffic.add(nodeOn(each), { [`ClusterIP from ${each}`]: application.clusterIp })),
  ]);
  await traffic.steady(traffic.namesOf('http'));
  const containers = async (): Promise<readonly string[]> =>
    await Promise.all(all.map(async (each) => await containersOn(cluster, each)));
  const containersBefore = await containers();
  t.notOk(containersBefore.includes(''), 'every machine runs containers');

  const startMs = nowMs();
  for (const machine of all) {
    const before = await cluster.processes(machine);
    t.comment(`upgrading ${machine} at ${nowMs() - startMs} ms`);
    await machines.naru(machine, 'upgrade');
    const after = await cluster.processes(machine);
    t.same(
      after.map((row) => [row['NAME'], row['STATE'], before.some((old) => old['PID'] === row['PID'])]),
      before.map((row) => [row['NAME'], 'running', false]),
      `every process on ${machine} runs with a new PID`,
    );
  }
  await traffic.steady(traffic.namesOf('http'), nowMs());
  await traffic.stop();
  t.comment(`${traffic.attempts.length} requests`);
  t.same(describeFailures(traffic.attempts, startMs), [], 'no request to the Service failed');
  t.same(await containers(), containersBefore, 'no container restarted');
}
