import { nodeName } from '../topology.ts';
import type { ClusterPkiOptions } from './cluster-pki.ts';

export const localHosts = ['localhost', '127.0.0.1', '::1'] as const;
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
    apiserverHosts: [...cluster.hosts, ...serviceNames],
    storeMembers: members.map((name) => ({ name, hosts: [...localHosts, name] })),
    nodes: cluster.nodeAddresses.map((address, i) => ({ name: nodeName(i + 1), number: i + 1, hosts: [address] })),
  };
}
