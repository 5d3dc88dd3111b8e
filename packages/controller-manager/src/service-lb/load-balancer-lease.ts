import {
  formatIpRange,
  leases,
  LOAD_BALANCER_LEASE,
  LOAD_BALANCER_ON_NODES_ANNOTATION,
  LOAD_BALANCER_POOL_ANNOTATION,
  reportAnnotationOf,
  reportingNodesOf,
  type IpRange,
  type Lease,
} from '@naru/api';
import { unlessGone, type Informer } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';

const { namespace, name } = LOAD_BALANCER_LEASE;

interface LoadBalancerLeaseOptions {
  readonly pool: readonly IpRange[];
  readonly isOnNodes: boolean;
  /** Whether a node's report of its ports is still needed. */
  readonly keepsReport: (nodeName: string) => boolean;
  readonly onChange: () => void;
}

/**
 * Tells the nodes where load balancers are: in a pool, or on their own addresses. In the same Lease, they elect the announcer of each
 * pool address, or report their ports.
 */
export class LoadBalancerLease {
  readonly #context: ControllerContext;
  readonly #options: LoadBalancerLeaseOptions;
  /** Undefined if the nodes need no Lease. */
  readonly #leases: Informer<Lease> | undefined;

  constructor(context: ControllerContext, options: LoadBalancerLeaseOptions) {
    this.#context = context;
    this.#options = options;
    const { pool, isOnNodes, onChange } = options;
    if (pool.length === 0 && !isOnNodes) return;
    this.#leases = context.informers.informer(leases, { namespace, fieldSelector: `metadata.name=${name}` });
    const changed = (): void => {
      // The announcers of a pool renew their entries all the time.
      if (isOnNodes || this.#changes().length > 0) onChange();
    };
    this.#leases.addHandlers({ added: changed, updated: changed, deleted: changed });
  }

  get current(): Lease | undefined {
    return this.#leases?.get(namespace, name);
  }

  /** Creates or updates the Lease, or deletes it if the nodes need none. */
  async reconcile(signal: AbortSignal): Promise<void> {
    const { client } = this.#context;
    const options = { namespace, signal };
    const changes = this.#changes();
    const metadata = { name, namespace, annotations: Object.fromEntries(changes) as Record<string, string> };
    if (this.#leases === undefined) await unlessGone(client.delete(leases, name, options));
    else if (this.current === undefined)
      await client.create(leases, { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata }, options);
    else if (changes.length > 0) await client.patch(leases, name, 'merge', { metadata }, options);
  }

  /** The annotations to write. Null removes one that the Lease has. */
  #changes(): readonly (readonly [string, string | null])[] {
    const { pool, isOnNodes, keepsReport } = this.#options;
    const { current } = this;
    const stale = reportingNodesOf(current).filter((each) => !keepsReport(each));
    const wanted = [
      [LOAD_BALANCER_POOL_ANNOTATION, pool.length === 0 ? null : pool.map(formatIpRange).join(',')] as const,
      [LOAD_BALANCER_ON_NODES_ANNOTATION, isOnNodes ? 'true' : null] as const,
      ...stale.map((each) => [reportAnnotationOf(each), null] as const),
    ];
    return wanted.filter(([key, value]) => (current?.metadata.annotations?.[key] ?? null) !== value);
  }
}
