import { hostname } from 'node:os';
import { splitDualStack } from '@naru/api';
import { hollowNodeIps, nodeName } from '@naru/embedded/cluster-defaults';
import { addressesOf } from '../host/host-addresses.ts';
import type { ControlPlane } from '../machine/machine.ts';
import { primaryOf } from '../spec/container-network.ts';
import type { ClusterPkiOptions } from './cluster-pki.ts';

/** The certificates and kubeconfigs that the processes of `naru up` need on this machine. */
export function pkiOptions(controlPlane: ControlPlane): ClusterPkiOptions {
  const { options, place } = controlPlane;
  const { identity, shared } = controlPlane.nodes;
  const { machines } = options;
  const exposed = machines === undefined ? [] : [machines.self.address];
  return {
    dir: controlPlane.pki,
    kubeconfigDir: options.dataDir,
    server: controlPlane.componentServer,
    adminServer: controlPlane.server,
    ...certificateSubjects({
      hosts: [
        ...localHosts,
        hostname(),
        controlPlane.kubernetesServiceIp,
        ...(controlPlane.advertiseAddress === undefined
          ? []
          : [controlPlane.advertiseAddress, new URL(controlPlane.componentServer).hostname]),
        ...(controlPlane.apiserverAddresses ?? []),
        ...addressesOf(options.listen),
        ...(options.tlsSans?.split(',').filter((each) => each !== '') ?? []),
        ...(place.certificateHosts ?? []),
      ],
      kv: options.kv,
      nodeAddresses: controlPlane.nodeAddresses,
    }),
    storeMembers: controlPlane.members.map(({ name }) => ({ name, hosts: [...localHosts, name, ...exposed] })),
    ...(identity && {
      nodes: [{ name: identity.name, number: 1, hosts: splitDualStack(controlPlane.nodeAddresses[0]) }],
    }),
    sharedNodesAddress: shared && primaryOf(hollowNodeIps(options.ipFamily, shared.address)),
    machines: machines === undefined ? [] : [machines.self, ...machines.others],
    certificateValidityMs: options.certificateValidityMs,
  };
}

const localHosts = ['localhost', '127.0.0.1', '::1'] as const;
const serviceNames = [
  'kubernetes',
  'kubernetes.default',
  'kubernetes.default.svc',
  'kubernetes.default.svc.cluster.local',
];

/** The names in a cluster's serving certificates. `hosts` are the API server's, in addition to those of its Service. */
export function certificateSubjects(cluster: {
  readonly hosts: readonly string[];
  readonly kv: number;
  readonly nodeAddresses: readonly string[];
}): Pick<ClusterPkiOptions, 'apiserverHosts' | 'storeMembers' | 'nodes'> {
  const members = Array.from({ length: cluster.kv }, (_, i) => `kv-${i + 1}`);
  return {
    apiserverHosts: [...new Set([...cluster.hosts, ...serviceNames])],
    storeMembers: members.map((name) => ({ name, hosts: [...localHosts, name] })),
    nodes: cluster.nodeAddresses.map((address, i) => ({
      name: nodeName(i + 1),
      number: i + 1,
      hosts: splitDualStack(address),
    })),
  };
}
