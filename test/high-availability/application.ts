import { join } from 'node:path';
import { eventually } from '@naru/testkit';
import { streakOf, type Target } from './attempts.ts';
import type { MachineCluster } from './machine-cluster.ts';
import type { Origin } from './probes.ts';

const NODE_PORT = 30_081;

const http = (host: string): Target => ({ kind: 'http', url: `http://${host}/` });

/** The ways to reach application.yaml. */
export interface Application {
  readonly loadBalancerAddress: string;
  readonly loadBalancer: Target;
  readonly clusterIp: Target;
  /** Resolves the Service's name through the cluster IP of kube-dns. */
  readonly dns: Target;
}

export const nodePortAt = (address: string): Target => http(`${address}:${NODE_PORT}`);

/** A node's network on a machine. The nodes of `naru up` are network namespaces, while a joined machine is a node itself. */
export const nodeOn = (machine: string): Origin =>
  machine === 'first' ? { machine, namespace: 'naru-6440-node-1' } : { machine };

export async function deployApplication(cluster: MachineCluster, machine: string): Promise<Application> {
  await cluster.kubectl(machine, 'apply', '-f', join(import.meta.dirname, 'application.yaml'));
  const ofService = async (path: string): Promise<string> => await cluster.get(machine, path, 'service/web');
  const loadBalancerAddress = await eventually(
    async () => (await ofService('{.status.loadBalancer.ingress[0].ip}')) || false,
  );
  const address = await ofService('{.spec.clusterIP}');
  const server = await cluster.get(machine, '{.spec.clusterIP}', 'service/kube-dns', '--namespace=kube-system');
  return {
    loadBalancerAddress,
    loadBalancer: http(loadBalancerAddress),
    clusterIp: http(address),
    dns: { kind: 'dns', server, name: 'web.default.svc.cluster.local', address },
  };
}

/** Waits until the client gets answers from the pods of all nodes, with no failure between them. */
export async function awaitAllPods(cluster: MachineCluster, machine: string, target: Target): Promise<void> {
  const nodes = (await cluster.get(machine, '{.items[*].metadata.name}', 'nodes')).split(' ');
  await using probes = cluster.probes();
  await probes.add({ machine: 'client' }, { application: target });
  await eventually(
    () => {
      const answers = streakOf(probes.attempts);
      const silent = nodes.filter((node) => !answers.some(({ result }) => result.includes(`node: ${node}\n`)));
      if (silent.length > 0) throw new Error(`no answer from the pods on ${silent.join(', ')}`);
    },
    { deadlineMs: 120_000 },
  );
}

/** The machine to which the client sends the packets for an address. */
export async function announcerOf(cluster: MachineCluster, address: string, among: readonly string[]): Promise<string> {
  const entry = await cluster.machines.within('client', 'ip', 'neighbour', 'show', address);
  const announcer = among.find((each) => entry.includes(cluster.machines.macAddressOf(each)));
  if (announcer === undefined) throw new Error(`no machine announces ${address}: ${entry}`);
  return announcer;
}
