import {
  formatIpRange,
  leases,
  LOAD_BALANCER_LEASE,
  LOAD_BALANCER_POOL_ANNOTATION,
  type IpRange,
  type Lease,
} from '@naru/api';
import { unlessGone, type Informer } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';

const { namespace, name } = LOAD_BALANCER_LEASE;

/** Publishes the pool to the nodes, in the Lease with which they elect the announcer of each address. */
export class PoolLease {
  readonly #context: ControllerContext;
  readonly #pool: string;
  /** Undefined if the pool is empty. */
  readonly #leases: Informer<Lease> | undefined;

  constructor(context: ControllerContext, pool: readonly IpRange[], onStale: () => void) {
    this.#context = context;
    this.#pool = pool.map(formatIpRange).join(',');
    if (pool.length === 0) return;
    this.#leases = context.informers.informer(leases, { namespace, fieldSelector: `metadata.name=${name}` });
    const changed = (lease: Lease): void => {
      if (!this.#isCurrent(lease)) onStale();
    };
    this.#leases.addHandlers({ added: changed, updated: changed, deleted: onStale });
  }

  /** Creates or updates the Lease. If the pool is empty, deletes it. */
  async reconcile(signal: AbortSignal): Promise<void> {
    const { client } = this.#context;
    const options = { namespace, signal };
    const lease = this.#leases?.get(namespace, name);
    const metadata = { name, namespace, annotations: { [LOAD_BALANCER_POOL_ANNOTATION]: this.#pool } };
    if (this.#leases === undefined) await unlessGone(client.delete(leases, name, options));
    else if (lease === undefined)
      await client.create(leases, { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata }, options);
    else if (!this.#isCurrent(lease)) await client.patch(leases, name, 'merge', { metadata }, options);
  }

  #isCurrent({ metadata }: Lease): boolean {
    return metadata.annotations?.[LOAD_BALANCER_POOL_ANNOTATION] === this.#pool;
  }
}
