import { hostname } from 'node:os';
import { addressesOf } from '../machine/host-addresses.ts';
import type { Topology } from '../topology.ts';
import { certificateSubjects, localHosts } from './certificate-subjects.ts';
import type { ClusterPkiOptions } from './cluster-pki.ts';

/** The certificates and kubeconfigs that the processes of `naru up` need on this machine. */
export function pkiOptions(topology: Topology): ClusterPkiOptions {
  const { options } = topology;
  const { machine, machines } = options;
  const exposed = machines === undefined ? [] : [machines.self.address];
  return {
    dir: topology.pki,
    kubeconfigDir: options.dataDir,
    server: topology.componentServer,
    adminServer: topology.server,
    ...certificateSubjects({
      hosts: [
        ...localHosts,
        hostname(),
        topology.kubernetesServiceIp,
        ...(topology.advertiseAddress === undefined ? [] : [topology.advertiseAddress]),
        ...addressesOf(options.listen),
        ...(options.launcher?.hosts ?? []),
      ],
      kv: options.kv,
      nodeAddresses: topology.nodeAddresses,
    }),
    storeMembers: topology.members.map(({ name }) => ({ name, hosts: [...localHosts, name, ...exposed] })),
    ...(machine === undefined ? {} : { nodes: [{ name: machine.name, number: 1, hosts: [machine.address] }] }),
    machines: machines === undefined ? [] : [machines.self, ...machines.others],
    certificateValidityMs: options.certificateValidityMs,
  };
}
