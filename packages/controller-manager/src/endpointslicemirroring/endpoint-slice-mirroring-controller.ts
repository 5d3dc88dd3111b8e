import {
  endpoints,
  endpointSlices,
  keyOf,
  serviceKeyOf,
  services,
  type Endpoints,
  type Service,
  type Stored,
} from '@naru/api';
import { getByKey, ignoreErrors } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { isManagedBy, SliceTracker } from '../endpointslice/slice-tracker.ts';
import { writeSlices } from '../endpointslice/write-slices.ts';
import { isNamespaceTerminating } from '../namespace/terminating.ts';
import { CONTROLLER_NAME, isMirrored, planMirroring } from './plan.ts';

const BY_SERVICE = 'mirrored-service';

/** Mirrors the user-managed Endpoints of Services without a selector to EndpointSlices. */
export class EndpointSliceMirroringController extends KeyedLoop {
  readonly #services = this.context.informers.informer(services);
  readonly #endpoints = this.context.informers.informer(endpoints);
  readonly #slices = this.context.informers.informer(endpointSlices, {
    indexers: { [BY_SERVICE]: (slice) => (isManagedBy(slice, CONTROLLER_NAME) ? [serviceKeyOf(slice)] : []) },
  });
  readonly #tracker: SliceTracker;
  readonly #recorder = this.context.recorder('endpoint-slice-mirroring-controller');

  constructor(context: ControllerContext) {
    super(context, {
      name: 'endpoint_slice_mirroring',
      workers: context.options.concurrentSyncs.mirroringServiceEndpoint,
    });
    const { queue } = this;
    const enqueue = (object: Stored<Service> | Endpoints): void => queue.add(keyOf(object));
    this.#services.addHandlers({ added: enqueue, updated: enqueue, deleted: enqueue });
    this.#endpoints.addHandlers({ added: enqueue, updated: enqueue, deleted: enqueue });
    this.#tracker = new SliceTracker(this.#slices, CONTROLLER_NAME, (key) => queue.add(key));
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<void> {
    const { client, options } = this.context;
    const slices = this.#slices
      .byIndex(BY_SERVICE, key)
      .filter(({ metadata }) => metadata.deletionTimestamp === undefined);
    if (this.#tracker.isStale(key, slices)) return;
    const service = getByKey(this.#services, key);
    const present = getByKey(this.#endpoints, key);
    if (
      service === undefined ||
      service.spec?.selector !== undefined ||
      present === undefined ||
      !isMirrored(present)
    ) {
      await writeSlices(client, this.#tracker, {
        key,
        slices,
        plan: { create: [], update: [], remove: slices },
        signal,
      });
      return;
    }
    // The garbage collector deletes the slices along with their Endpoints.
    if (present.metadata.deletionTimestamp !== undefined) return;
    const max = options.mirroringMaxEndpointsPerSubset;
    const plan = planMirroring(present, slices, max);
    if (plan.invalid > 0)
      this.#warn(
        present,
        'InvalidIPAddress',
        `Skipped ${plan.invalid} invalid IP addresses when mirroring to EndpointSlices`,
      );
    if (plan.tooMany > 0)
      this.#warn(
        present,
        'TooManyAddressesToMirror',
        `A max of ${max} addresses can be mirrored to EndpointSlices per Endpoints subset. ${plan.tooMany} addresses were skipped`,
      );
    await ignoreErrors(writeSlices(client, this.#tracker, { key, slices, plan, signal }), isNamespaceTerminating);
  }

  #warn(object: Endpoints, reason: string, message: string): void {
    this.#recorder.event(object, { type: 'Warning', reason, message });
  }
}
