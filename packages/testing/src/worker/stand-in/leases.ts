import { hostname } from 'node:os';
import { isConflict, leases, namespaceOf } from '@naru/api';
import { unlessGone, type Client } from '@naru/client';

interface Holder {
  readonly namespace: string;
  /** The pod's hostname. */
  readonly hostname: string;
  /** The names of the Leases that the operator has written. */
  readonly written: ReadonlySet<string>;
}

/**
 * Releases the leader election Leases of an operator that is not running, as it would at a graceful shutdown. Those are the ones that
 * it has written in its own namespace, and any whose holder is named after its host.
 */
export async function releaseLeases(client: Client, holder: Holder): Promise<void> {
  const { items } = await client.list(leases, { fieldSelector: 'metadata.namespace!=kube-node-lease' });
  for (const lease of items) {
    const { name, resourceVersion } = lease.metadata;
    const [namespace, identity = ''] = [namespaceOf(lease), lease.spec?.holderIdentity];
    const isOwn =
      [holder.hostname, hostname()].includes(identity.split('_')[0] ?? '') ||
      (namespace === holder.namespace && holder.written.has(name));
    if (identity === '' || !isOwn) continue;
    const patch = { metadata: { resourceVersion }, spec: { holderIdentity: '', leaseDurationSeconds: 1 } };
    await unlessGone(client.patch(leases, name, 'merge', patch, { namespace })).catch((error: unknown) => {
      // Another holder is alive.
      if (!isConflict(error)) throw error;
    });
  }
}
