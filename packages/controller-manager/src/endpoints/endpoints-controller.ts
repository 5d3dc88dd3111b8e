import {
  endpoints,
  isAlreadyExists,
  isConflict,
  isForbidden,
  keyOf,
  namespaceOf,
  pods,
  services,
  splitKey,
  wellKnownAnnotations,
  type Endpoints,
  type Stored,
} from '@naru/api';
import { unlessGone } from '@naru/client';
import { messageOf } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { enqueueAffectedServices, podSelectorOf } from '../endpointslice/service-selection.ts';
import { TriggerTimes } from '../endpointslice/trigger-times.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { labelIndex, selectedBy } from '../label-lookup.ts';
import { isNamespaceTerminating } from '../namespace/terminating.ts';
import { listedPods, planEndpoints } from './plan.ts';

/** Syncs the Endpoints of each Service that has a selector with its pods. */
export class EndpointsController extends KeyedLoop {
  readonly #services = this.context.informers.informer(services);
  readonly #pods = this.context.informers.informer(pods, { indexers: labelIndex });
  readonly #endpoints = this.context.informers.informer(endpoints);
  readonly #recorder = this.context.recorder('endpoint-controller');
  readonly #triggerTimes = new TriggerTimes();

  constructor(context: ControllerContext) {
    super(context, { name: 'endpoint', workers: context.options.concurrentSyncs.endpoint });
    enqueueAffectedServices(this.#services, this.#pods, (key) => this.enqueuePaced(key));
    // Restore Endpoints that another client changed or deleted. `start` handles those of Services deleted during downtime.
    const present = (each: Stored<Endpoints>): void => {
      if (this.#services.get(namespaceOf(each), each.metadata.name)?.spec?.selector !== undefined)
        this.enqueuePaced(keyOf(each));
    };
    this.#endpoints.addHandlers({ added: present, updated: present, deleted: present });
  }

  override start(signal: AbortSignal): void {
    for (const each of this.#endpoints.list()) this.queue.add(keyOf(each));
    super.start(signal);
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<void> {
    const { client } = this.context;
    const { namespace, name } = splitKey(key);
    const service = this.#services.get(namespace, name);
    const present = this.#endpoints.get(namespace, name);
    if (service === undefined) {
      this.#triggerTimes.forget(key);
      // Endpoints that were just created may be missing from the cache.
      if (present !== undefined && isLeaderElectionRecord(present)) return;
      await unlessGone(client.delete(endpoints, name, { namespace, signal }));
      return;
    }
    const selector = podSelectorOf(service);
    if (selector === undefined) return;
    const selected = selectedBy(this.#pods, namespace, selector);
    this.pace(key, selected.length);
    const plan = planEndpoints(service, selected, present, this.#triggerTimes.next(service, selected));
    if (plan.type === 'none') return;
    try {
      if (plan.type === 'create') await client.create(endpoints, plan.endpoints, { signal });
      else await client.update(endpoints, plan.endpoints, { signal });
    } catch (error) {
      if (isNamespaceTerminating(error)) return;
      // The cache is stale. The object's watch event will requeue the key.
      if (isAlreadyExists(error)) return;
      if (!isConflict(error)) {
        const [reason, what] =
          plan.type === 'create'
            ? ['FailedToCreateEndpoint', 'create endpoint for service']
            : ['FailedToUpdateEndpoint', 'update endpoint'];
        this.#recorder.event(plan.endpoints, {
          type: 'Warning',
          reason,
          message: `Failed to ${what} ${key}: ${messageOf(error)}`,
        });
      }
      // A full cluster refuses new addresses. The listed ones must still follow their pods.
      if (present !== undefined && isForbidden(error)) {
        const smaller = planEndpoints(service, listedPods(selected, present), present);
        if (smaller.type === 'update') await client.update(endpoints, smaller.endpoints, { signal });
      }
      throw error;
    }
  }
}

/** Legacy leader election stores its lock in Endpoints that have no Service. */
function isLeaderElectionRecord({ metadata }: Endpoints): boolean {
  return metadata.annotations?.[wellKnownAnnotations.leader] !== undefined;
}
