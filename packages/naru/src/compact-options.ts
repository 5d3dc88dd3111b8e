import type { ClusterOptions } from './topology.ts';

/** Names the option that rules out a compact cluster, if there is one. */
export function compactConflict({ kv, apiservers, etcd, machine, machines }: ClusterOptions): string | undefined {
  if (etcd !== undefined) return 'an external etcd (--etcd-servers)';
  if (machine !== undefined || machines !== undefined) return 'a control plane that is open to other machines';
  if (kv !== 1) return `${kv} store members (--kv, which is fixed when the cluster is created)`;
  return apiservers === 1 ? undefined : `${apiservers} API servers (--apiservers)`;
}
