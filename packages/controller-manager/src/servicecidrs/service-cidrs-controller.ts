import { formatTime, ipAddresses, serviceCIDRs, setCondition, type ServiceCIDR } from '@naru/api';
import { unlessGone, type ReconcileResult } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { withFinalizer, withoutFinalizer } from '../storage-protection/plan.ts';
import { updateStatus } from '../writes.ts';
import { FINALIZER, planServiceCidr } from './plan.ts';

/** Sets the Ready condition of ServiceCIDRs, and blocks the deletion of those whose IPs are still in use. */
export class ServiceCidrsController extends KeyedLoop {
  readonly #cidrs = this.context.informers.informer(serviceCIDRs);
  readonly #addresses = this.context.informers.informer(ipAddresses);

  constructor(context: ControllerContext) {
    super(context, { name: 'ipaddresses' });
    const enqueueAll = (): void => {
      for (const { metadata } of this.#cidrs.list()) this.queue.add(metadata.name);
    };
    // A change to one ServiceCIDR can unblock the deletion of an overlapping one.
    this.#cidrs.addHandlers({
      added: ({ metadata }) => this.queue.add(metadata.name),
      updated: enqueueAll,
      deleted: enqueueAll,
    });
    this.#addresses.addHandlers({
      deleted: () => {
        for (const { metadata } of this.#cidrs.list())
          if (metadata.deletionTimestamp !== undefined) this.queue.add(metadata.name);
      },
    });
  }

  protected async reconcile(name: string, signal: AbortSignal): Promise<ReconcileResult> {
    const { client, clock } = this.context;
    const object = this.#cidrs.get('', name);
    if (object === undefined) return {};
    const plan = planServiceCidr(object, this.#cidrs.list(), this.#addresses.list(), clock.now());
    switch (plan.type) {
      case 'none':
        return {};
      case 'wait':
        return { requeueAfterMs: plan.ms };
      case 'add-finalizer':
        await unlessGone(client.update(serviceCIDRs, withFinalizer(object, FINALIZER), { signal }));
        return {};
      case 'remove-finalizer':
        await unlessGone(client.update(serviceCIDRs, withoutFinalizer(object, FINALIZER), { signal }));
        return {};
      case 'set-condition': {
        const now = formatTime(clock.now());
        const condition = { ...plan.condition, lastTransitionTime: now };
        const conditions = [...setCondition(object.status?.conditions, condition, now)];
        const changed = { ...object, status: { ...object.status, conditions } } as ServiceCIDR;
        await updateStatus(client, serviceCIDRs, changed, signal);
        return {};
      }
      default:
        return plan satisfies never;
    }
  }
}
