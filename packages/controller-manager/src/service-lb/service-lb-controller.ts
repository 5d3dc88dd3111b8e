import {
  equalJson,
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
import { LoadBalancerLease } from './load-balancer-lease.ts';
import { NodeWatcher } from './node-watcher.ts';
import {
  balancerAddresses,
  isOurs,
  planLoadBalancer,
  type AddressSources,
  type LoadBalancerPlan,
} from './plan/allocation.ts';
import { planOnNodes } from './plan/node-addresses.ts';
import { requestOf } from './plan/requests.ts';
import { addressUseOf } from './plan/sharing.ts';

/** The queue key of the Lease. A Service's key has a slash. */
const LEASE_KEY = 'lease';
const BALANCED = 'balanced';
const BY_ADDRESS = 'load-balancer-address';

const addressesOf = ({ status }: Node): readonly string[] => (status?.addresses ?? []).map(({ address }) => address);

const hasAll = (service: Service, addresses: readonly string[]): boolean =>
  new Set(addresses).isSubsetOf(new Set(balancerAddresses(service)));

/** Gives each LoadBalancer Service IPs from a range, or those of the nodes. kube-proxy serves these IPs. */
export class ServiceLbController extends KeyedLoop {
  readonly #sources: AddressSources;
  readonly #lease: LoadBalancerLease | undefined;
  /** Set if Services get the nodes' addresses. */
  readonly #watcher: NodeWatcher | undefined;
  /** Not watched if all addresses are internal, since no node has one of those. */
  readonly #nodes: Informer<Node> | undefined;
  readonly #services = this.context.informers.informer(services, {
    indexers: { [BALANCED]: (service) => (isBalanced(service) ? ['true'] : []), [BY_ADDRESS]: balancerAddresses },
  });
  readonly #recorder = this.context.recorder('service-controller');
  /** The written Services whose IPs the cache may not show yet, by key. */
  readonly #allocated = new Map<string, Stored<Service>>();
  /** The keys of the Services that lack an address. */
  readonly #waiting = new Set<string>();

  /** @param external a pool, or `nodes` for the nodes' own addresses */
  constructor(context: ControllerContext, cidrs: readonly Cidr[], external?: readonly IpRange[] | 'nodes') {
    // A single worker, so that each IP is allocated before the next Service is processed.
    super(context, { name: 'service-lb' });
    const isOnNodes = external === 'nodes';
    const pool = isOnNodes ? [] : (external ?? []);
    this.#sources = { cidrs, pool };
    const changed = (service: Service): void => this.queue.add(keyOf(service));
    const released = (): void => {
      // An IP may have been released, so retry the Services that wait for one.
      for (const key of this.#waiting) this.queue.add(key);
    };
    this.#services.addHandlers({
      added: changed,
      updated: (service, old) => {
        changed(service);
        const addresses = balancerAddresses(old);
        if (addresses.length === 0) return;
        // An edit may start or end the sharing of an address.
        const isEdited = !equalJson([service.spec, service.metadata.annotations], [old.spec, old.metadata.annotations]);
        if (isEdited)
          for (const each of addresses.flatMap((ip) => this.#services.byIndex(BY_ADDRESS, ip))) changed(each);
        if (isEdited || !hasAll(service, addresses)) released();
      },
      deleted: released,
      listed: () => {
        for (const key of this.#allocated.keys()) this.queue.add(key);
        released();
      },
    });
    if (external === undefined) return;
    const enqueueAll = (): void => {
      this.queue.add(LEASE_KEY);
      if (isOnNodes) for (const each of this.#balancedServices()) changed(each);
    };
    const keepsReport = (name: string): boolean => isOnNodes && this.#nodes?.get('', name) !== undefined;
    this.#lease = new LoadBalancerLease(context, { pool, isOnNodes, keepsReport, onChange: enqueueAll });
    this.queue.add(LEASE_KEY);
    if (pool.length === 0 && !isOnNodes) return;
    this.#nodes = context.informers.informer(nodes);
    if (isOnNodes) {
      this.#watcher = new NodeWatcher(context.informers, { service: (key) => this.queue.add(key), all: enqueueAll });
      return;
    }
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
    const { cidrs } = this.#sources;
    const onNodes = this.#watcher && planOnNodes(service, this.#watcher.clusterFor(key, cidrs, this.#lease?.current));
    const { addresses, problem } = onNodes ?? this.#allocate(service);
    if (this.#watcher !== undefined) this.#explain(service, onNodes);
    if (problem !== undefined) {
      this.#waiting.add(key);
      const message = `Error syncing load balancer: failed to ensure load balancer: ${problem}`;
      this.#recorder.event(service, { type: 'Warning', reason: 'SyncLoadBalancerFailed', message });
    }
    if (addresses === undefined) return;
    // With ipMode VIP, each node would claim the other nodes' addresses, which in the ipvs mode cuts it off from them.
    const ingress = addresses.map((ip) => ({ ip, ipMode: onNodes === undefined ? 'VIP' : 'Proxy' }));
    const written = await this.#setIngress(service, ingress, signal);
    if (written !== undefined) this.#allocated.set(key, written);
    if (addresses.length > 0 && problem === undefined)
      this.#recorder.event(service, {
        type: 'Normal',
        reason: 'EnsuredLoadBalancer',
        message: 'Ensured load balancer',
      });
  }

  #allocate(service: Service): LoadBalancerPlan {
    const all = new Map([...this.#balancedServices().map((each) => [keyOf(each), each] as const), ...this.#allocated]);
    all.delete(keyOf(service));
    const use = addressUseOf(service, [...all.values()], (this.#nodes?.list() ?? []).flatMap(addressesOf));
    return planLoadBalancer(service, use, this.#sources);
  }

  /** Says why a Service has no node's address, where the reason is not a failure. */
  #explain(service: Stored<Service>, onNodes: LoadBalancerPlan | undefined): void {
    const [address] = onNodes?.addresses ?? balancerAddresses(service);
    if (onNodes !== undefined && onNodes.problem === undefined && address === undefined) {
      const message = "Waiting for the nodes' kube-proxy to report that the ports are free";
      this.#recorder.event(service, { type: 'Normal', reason: 'EnsuringLoadBalancer', message });
    } else if (onNodes === undefined && isOurs(service) && requestOf(service).addresses.length === 0) {
      const message = `Keeping ${address}, which only the cluster's machines reach. To serve the Service on the nodes' addresses, remove status.loadBalancer.ingress`;
      this.#recorder.event(service, { type: 'Warning', reason: 'InternalLoadBalancer', message });
    }
  }

  async #setIngress(
    service: Stored<Service>,
    ingress: readonly object[],
    signal: AbortSignal,
  ): Promise<Stored<Service> | undefined> {
    const { namespace, name, uid } = service.metadata;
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
