import {
  keyOf,
  nodes,
  rangesContain,
  services,
  splitKey,
  type Cidr,
  type IpRange,
  type Node,
  type Service,
  type Stored,
} from '@naru/api';
import { unlessGone, type EventRecorder, type Informer } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { balancerAddresses, isOurs, planLoadBalancer } from './plan.ts';
import { PoolLease } from './pool-lease.ts';

/** The queue key of the pool's Lease. A Service's key has a slash. */
const LEASE_KEY = 'lease';
const BALANCED = 'balanced';

const addressesOf = ({ status }: Node): readonly string[] => (status?.addresses ?? []).map(({ address }) => address);

/** Allocates a unique IP to each LoadBalancer Service. kube-proxy serves these IPs. */
export class ServiceLbController extends KeyedLoop {
  readonly #cidr: Cidr | undefined;
  readonly #pool: readonly IpRange[];
  readonly #lease: PoolLease | undefined;
  /** Watched only if there is a pool, since a node may have one of its addresses. */
  readonly #nodes: Informer<Node> | undefined;
  readonly #services: Informer<Service>;
  readonly #recorder: EventRecorder;
  /** Allocated IPs that the cache does not show yet, by Service key. */
  readonly #allocated = new Map<string, string>();

  constructor(context: ControllerContext, cidr: Cidr | undefined, pool?: readonly IpRange[]) {
    // A single worker, so that each IP is allocated before the next Service is processed.
    super(context, { name: 'service-lb' });
    this.#cidr = cidr;
    this.#pool = pool ?? [];
    this.#recorder = context.recorder('service-controller');
    this.#services = context.informers.informer(services, {
      indexers: { [BALANCED]: (service) => (isBalanced(service) ? ['true'] : []) },
    });
    const changed = (service: Service): void => {
      if (balancerAddresses(service).includes(this.#allocated.get(keyOf(service)) ?? ''))
        this.#allocated.delete(keyOf(service));
      this.queue.add(keyOf(service));
    };
    const released = (): void => {
      // An IP may have been released, so retry the Services that wait for one.
      for (const each of this.#balancedServices())
        if (isOurs(each) && this.#mayBeWaiting(each)) this.queue.add(keyOf(each));
    };
    this.#services.addHandlers({
      added: changed,
      updated(service, old) {
        changed(service);
        if (balancerAddresses(old).some((each) => !balancerAddresses(service).includes(each))) released();
      },
      deleted: (service) => {
        this.#allocated.delete(keyOf(service));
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

  #mayBeWaiting(service: Service): boolean {
    const [address] = balancerAddresses(service);
    const { loadBalancerIP = '' } = service.spec ?? {};
    if (address === undefined) return true;
    return loadBalancerIP === ''
      ? this.#pool.length > 0 && !rangesContain(this.#pool, address)
      : loadBalancerIP !== address;
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<void> {
    if (key === LEASE_KEY) return await this.#lease?.reconcile(signal);
    const { namespace, name } = splitKey(key);
    const service = this.#services.get(namespace, name);
    if (service === undefined || !isBalanced(service) || this.#allocated.has(key)) return;
    const others = this.#balancedServices().filter((each) => keyOf(each) !== key);
    const taken = new Set([
      ...others.flatMap(balancerAddresses),
      ...this.#allocated.values(),
      ...(this.#nodes?.list() ?? []).flatMap(addressesOf),
    ]);
    const plan = planLoadBalancer(service, taken, this.#cidr, this.#pool);
    switch (plan.kind) {
      case 'none':
        return;
      case 'set':
        await this.#setIngress(service, [{ ip: plan.address, ipMode: 'VIP' }], signal);
        // The watch event may have come before the response.
        if (this.#lacks(service, plan.address)) this.#allocated.set(key, plan.address);
        this.#recorder.event(service, {
          type: 'Normal',
          reason: 'EnsuredLoadBalancer',
          message: 'Ensured load balancer',
        });
        return;
      case 'clear':
        await this.#setIngress(service, [], signal);
        return;
      case 'unavailable': {
        const message = `Error syncing load balancer: failed to ensure load balancer: ${plan.message}`;
        this.#recorder.event(service, { type: 'Warning', reason: 'SyncLoadBalancerFailed', message });
        if (plan.isStale === true) await this.#setIngress(service, [], signal);
        return;
      }
      default:
        plan satisfies never;
    }
  }

  /** Whether the cache still has the Service, and without this address. */
  #lacks({ metadata }: Stored<Service>, address: string): boolean {
    const cached = this.#services.get(metadata.namespace ?? '', metadata.name);
    return cached !== undefined && cached.metadata.uid === metadata.uid && !balancerAddresses(cached).includes(address);
  }

  async #setIngress(service: Stored<Service>, ingress: readonly object[], signal: AbortSignal): Promise<void> {
    const { namespace, name, uid } = service.metadata;
    const patch = { metadata: { uid }, status: { loadBalancer: { ingress: ingress.length === 0 ? null : ingress } } };
    await unlessGone(
      this.context.client.patch(services, name, 'merge', patch, { namespace, subresource: 'status', signal }),
    );
  }
}

/** Whether the Service needs or has a load balancer address. */
function isBalanced(service: Service): boolean {
  return isOurs(service) || balancerAddresses(service).length > 0;
}
