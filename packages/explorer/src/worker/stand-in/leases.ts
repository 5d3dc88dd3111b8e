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
 * Releases the leader election Leases of an operator that is not running, as it would at a graceful shutdown. A Lease is its own if
 * the holder is named after its pod, or by two of three signs: the namespace, an earlier write, and a holder named after this host.
 */
export async function releaseLeases(client: Client, holder: Holder): Promise<void> {
  const { items } = await client.list(leases, { fieldSelector: 'metadata.namespace!=kube-node-lease' });
  for (const lease of items) {
    const { name, resourceVersion } = lease.metadata;
    const [namespace, identity = ''] = [namespaceOf(lease), lease.spec?.holderIdentity];
    const [host] = identity.split('_');
    const signs = [namespace === holder.namespace, holder.written.has(name), host === hostname()];
    const isOwn = host === holder.hostname || signs.filter(Boolean).length >= 2;
    if (identity === '' || !isOwn) continue;
    const patch = { metadata: { resourceVersion }, spec: { holderIdentity: '', leaseDurationSeconds: 1 } };
    await unlessGone(client.patch(leases, name, 'merge', patch, { namespace })).catch((error: unknown) => {
      // Another holder is alive.
      if (!isConflict(error)) throw error;
    });
  }
}
