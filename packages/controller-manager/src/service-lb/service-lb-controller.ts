import { isNotFound, keyOf, services, splitKey, type Cidr, type Service, type Stored } from '@naru/api';
import type { EventRecorder, Informer } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { balancerAddresses, isOurs, planLoadBalancer } from './plan.ts';

/** Allocates a unique IP to each LoadBalancer Service. kube-proxy serves these IPs. */
export class ServiceLbController extends KeyedLoop {
  readonly #pool: Cidr;
  readonly #services: Informer<Service>;
  readonly #recorder: EventRecorder;
  /** Allocated IPs that the cache does not show yet, by Service key. */
  readonly #allocated = new Map<string, string>();

  constructor(context: ControllerContext, pool: Cidr) {
    // A single worker, so that each IP is allocated before the next Service is processed.
    super(context, { name: 'service-lb' });
    this.#pool = pool;
    this.#recorder = context.recorder('service-controller');
    this.#services = context.informers.informer(services);
    const changed = (service: Service): void => {
      if (balancerAddresses(service).includes(this.#allocated.get(keyOf(service)) ?? ''))
        this.#allocated.delete(keyOf(service));
      this.queue.add(keyOf(service));
    };
    const released = (): void => {
      // An IP may have been released, so retry the Services that have none.
      for (const each of this.#services.list())
        if (isOurs(each) && balancerAddresses(each).length === 0) this.queue.add(keyOf(each));
    };
    this.#services.addHandlers({
      added: changed,
      updated(service, old) {
        changed(service);
        if (balancerAddresses(old).length > balancerAddresses(service).length) released();
      },
      deleted: (service) => {
        this.#allocated.delete(keyOf(service));
        released();
      },
    });
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<void> {
    const { namespace, name } = splitKey(key);
    const service = this.#services.get(namespace, name);
    if (service === undefined || this.#allocated.has(key)) return;
    const others = this.#services.list().filter((each) => keyOf(each) !== key);
    const taken = new Set([...others.flatMap(balancerAddresses), ...this.#allocated.values()]);
    const plan = planLoadBalancer(service, taken, this.#pool);
    switch (plan.kind) {
      case 'none':
        return;
      case 'set':
        await this.#setIngress(service, [{ ip: plan.address, ipMode: 'VIP' }], signal);
        this.#allocated.set(key, plan.address);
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
        return;
      }
      default:
        plan satisfies never;
    }
  }

  async #setIngress(service: Stored<Service>, ingress: readonly object[], signal: AbortSignal): Promise<void> {
    const { namespace, name, uid } = service.metadata;
    const patch = { metadata: { uid }, status: { loadBalancer: { ingress: ingress.length === 0 ? null : ingress } } };
    try {
      await this.context.client.patch(services, name, 'merge', patch, { namespace, subresource: 'status', signal });
    } catch (error) {
      if (!isNotFound(error)) throw error;
    }
  }
}
