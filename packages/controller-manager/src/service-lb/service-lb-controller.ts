import {
  keyOf,
  nodes,
  rangesContain,
  services,
  type Cidr,
  type IpRange,
  type Node,
  type Service,
  type Stored,
} from '@naru/api';
import { getByKey, unlessGone, type Informer } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { balancerAddresses, isOurs, planLoadBalancer, type AddressSources } from './plan.ts';
import { PoolLease } from './pool-lease.ts';

/** The queue key of the pool's Lease. A Service's key has a slash. */
const LEASE_KEY = 'lease';
const BALANCED = 'balanced';

const addressesOf = ({ status }: Node): readonly string[] => (status?.addresses ?? []).map(({ address }) => address);

const hasAll = (service: Service, addresses: readonly string[]): boolean =>
  new Set(addresses).isSubsetOf(new Set(balancerAddresses(service)));

/** Allocates unique IPs to each LoadBalancer Service. kube-proxy serves these IPs. */
export class ServiceLbController extends KeyedLoop {
  readonly #sources: AddressSources;
  readonly #lease: PoolLease | undefined;
  /** Watched only if there is a pool, since a node may have one of its addresses. */
  readonly #nodes: Informer<Node> | undefined;
  readonly #services = this.context.informers.informer(services, {
    indexers: { [BALANCED]: (service) => (isBalanced(service) ? ['true'] : []) },
  });
  readonly #recorder = this.context.recorder('service-controller');
  /** The written Services whose IPs the cache may not show yet, by key. */
  readonly #allocated = new Map<string, Stored<Service>>();
  /** The keys of the Services that lack an address. */
  readonly #waiting = new Set<string>();

  constructor(context: ControllerContext, cidrs: readonly Cidr[], pool?: readonly IpRange[]) {
    // A single worker, so that each IP is allocated before the next Service is processed.
    super(context, { name: 'service-lb' });
    this.#sources = { cidrs, pool: pool ?? [] };
    const changed = (service: Service): void => this.queue.add(keyOf(service));
    const released = (): void => {
      // An IP may have been released, so retry the Services that wait for one.
      for (const key of this.#waiting) this.queue.add(key);
    };
    this.#services.addHandlers({
      added: changed,
      updated(service, old) {
        changed(service);
        if (!hasAll(service, balancerAddresses(old))) released();
      },
      deleted: released,
      listed: () => {
        for (const key of this.#allocated.keys()) this.queue.add(key);
        released();
      },
    });
    if (pool === undefined) return;
    this.#lease = new PoolLease(context, pool, () => this.queue.add(LEASE_KEY));
    this.queue.add(LEASE_KEY);
    if (pool.length === 0) return;
    this.#nodes = context.informers.informer(nodes);
    const nodeChanged = (node: Node, old?: Node): void => {
      const inPool = (each?: Node): string =>
        (each === undefined ? [] : addressesOf(each)).filter((address) => rangesContain(pool, address)).join();
      if (inPool(node) !== inPool(old)) for (const each of this.#balancedServices()) this.queue.add(keyOf(each));
    };
    this.#nodes.addHandlers({
      added: (node) => nodeChanged(node),
      updated: nodeChanged,
      deleted: (node) => nodeChanged(node),
    });
  }

  #balancedServices(): readonly Stored<Service>[] {
    return this.#services.byIndex(BALANCED, 'true');
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<void> {
    if (key === LEASE_KEY) return await this.#lease?.reconcile(signal);
    const service = getByKey(this.#services, key);
    this.#waiting.delete(key);
    for (const [each, written] of this.#allocated)
      if (this.#services.hasObserved(written)) this.#allocated.delete(each);
    if (service === undefined || !isBalanced(service) || this.#allocated.has(key)) return;
    const others = this.#balancedServices().filter((each) => keyOf(each) !== key);
    const taken = new Set([
      ...others.flatMap(balancerAddresses),
      ...[...this.#allocated.values()].flatMap(balancerAddresses),
      ...(this.#nodes?.list() ?? []).flatMap(addressesOf),
    ]);
    const { addresses, problem } = planLoadBalancer(service, taken, this.#sources);
    if (problem !== undefined) {
      this.#waiting.add(key);
      const message = `Error syncing load balancer: failed to ensure load balancer: ${problem}`;
      this.#recorder.event(service, { type: 'Warning', reason: 'SyncLoadBalancerFailed', message });
    }
    if (addresses === undefined) return;
    const written = await this.#setIngress(service, addresses, signal);
    if (written !== undefined) this.#allocated.set(key, written);
    if (addresses.length > 0 && problem === undefined)
      this.#recorder.event(service, {
        type: 'Normal',
        reason: 'EnsuredLoadBalancer',
        message: 'Ensured load balancer',
      });
  }

  async #setIngress(
    service: Stored<Service>,
    addresses: readonly string[],
    signal: AbortSignal,
  ): Promise<Stored<Service> | undefined> {
    const { namespace, name, uid } = service.metadata;
    const ingress = addresses.map((ip) => ({ ip, ipMode: 'VIP' }));
    const patch = { metadata: { uid }, status: { loadBalancer: { ingress: ingress.length === 0 ? null : ingress } } };
    return await unlessGone(
      this.context.client.patch(services, name, 'merge', patch, { namespace, subresource: 'status', signal }),
    );
  }
}

/** Whether the Service needs or has a load balancer address. */
function isBalanced(service: Service): boolean {
  return isOurs(service) || balancerAddresses(service).length > 0;
}
