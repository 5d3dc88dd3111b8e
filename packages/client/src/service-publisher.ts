import {
  endpointSlices,
  isAlreadyExists,
  keyOf,
  namespaceOf,
  services,
  wellKnownLabels,
  type EndpointSlice,
  type Service,
  type Stored,
} from '@naru/api';
import { timeoutSignal, type Clock, type Logger, type Registry } from '@naru/component';
import type { Client } from './client.ts';
import { Controller } from './controller.ts';
import type { InformerFactory } from './informer.ts';
import type { InstanceRegistry } from './instance-registry.ts';
import { instanceOf, sliceSuffixOf, updatedSlice } from './instance-slice.ts';
import { unlessGone } from './unless-gone.ts';

/** Delay before a changed object is repaired, so that a writer that disagrees causes no hot loop. */
const REPAIR_DELAY_MS = 1000;
const RETRY_MS = 1000;
const RECONCILE_TIMEOUT_MS = 10_000;
/** How long a stopping instance waits for the others to remove or take over its slices. */
const WITHDRAW_TIMEOUT_MS = 4000;
const WITHDRAW_POLL_MS = 100;
/** The time that kube-proxies get to apply the withdrawal. */
const PROPAGATION_MS = 1000;

export interface ServicePublisherOptions {
  readonly client: Client;
  readonly informers: InformerFactory;
  readonly instances: Pick<InstanceRegistry<unknown>, 'id' | 'active' | 'isActive' | 'onChange' | 'readAddresses'>;
  /** Created if it is missing, and never changed. */
  readonly service: Service;
  /** The slice of this instance, or one for each IP family, from `newInstanceSlice`. */
  readonly slice: () => EndpointSlice | readonly EndpointSlice[];
  /** The managed-by labels of the component's slices, for any Service. Such a slice is deleted once its instance is gone. */
  readonly managers: readonly string[];
  /** Whether a Service with a selector is left to the pods that it selects. */
  readonly yieldsToSelector: boolean;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Receives the work queue's metrics. */
  readonly registry?: Registry | undefined;
}

/** Maintains a Service whose endpoints are the live instances of a component that does not run in pods. */
export class ServicePublisher implements AsyncDisposable {
  readonly #options: ServicePublisherOptions;
  readonly #controller: Controller;
  #hasPublished = false;

  constructor(options: ServicePublisherOptions) {
    this.#options = options;
    const { informers, instances, service, clock, logger } = options;
    this.#controller = new Controller({
      name: service.metadata.name ?? '',
      clock,
      logger,
      registry: options.registry,
      // The queue's backoff would grow during an outage, and then delay the removal of a dead instance.
      reconcile: async (_key, { signal }) => {
        using timeout = timeoutSignal(RECONCILE_TIMEOUT_MS);
        return await this.#reconcile(AbortSignal.any([signal, timeout])).catch((err: unknown) => {
          if (!signal.aborted) logger.warn({ err, service: keyOf(service) }, 'failed to publish the service');
          return { requeueAfterMs: RETRY_MS, requeueKind: 'retry' } as const;
        });
      },
    });
    const repair = (): void => this.#controller.queue.addAfter('all', REPAIR_DELAY_MS, 'retry');
    const ofService = (changed: Service): void => {
      if (keyOf(changed) === keyOf(service)) repair();
    };
    const ofSlice = (changed: EndpointSlice, old = changed): void => {
      if (this.#isManaged(changed) || this.#isManaged(old)) repair();
    };
    informers.informer(services).addHandlers({ added: ofService, updated: ofService, deleted: ofService });
    informers.informer(endpointSlices).addHandlers({ added: ofSlice, updated: ofSlice, deleted: ofSlice });
    instances.onChange(() => this.requeue());
  }

  /** Whether the Service has pointed at this instance, or has been found to belong to pods. */
  get hasPublished(): boolean {
    return this.#hasPublished;
  }

  /** Nothing is written before the instance has registered. */
  start(signal: AbortSignal): void {
    this.#controller.start(signal);
  }

  /** Call when the slice may have changed. */
  requeue(): void {
    this.#controller.queue.add('all');
  }

  /** Resolves once Services should no longer send traffic to this instance. Call it after leaving other instances behind. */
  async withdrawn(): Promise<void> {
    const { instances, clock } = this.#options;
    const isListed = (): boolean => this.#managed().some((each) => instanceOf(each) === instances.id);
    for (let ms = 0; ms < WITHDRAW_TIMEOUT_MS && isListed(); ms += WITHDRAW_POLL_MS)
      await clock.sleep(WITHDRAW_POLL_MS);
    await clock.sleep(PROPAGATION_MS);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
  }

  #isManaged({ metadata }: EndpointSlice): boolean {
    return this.#options.managers.includes(metadata.labels?.[wellKnownLabels.endpointSliceManagedBy] ?? '');
  }

  #managed(): Stored<EndpointSlice>[] {
    return this.#options.informers
      .informer(endpointSlices)
      .list()
      .filter((each) => this.#isManaged(each));
  }

  async #reconcile(signal: AbortSignal): Promise<void> {
    if (!this.#options.instances.isActive) return;
    // In this order, the Service is never without endpoints.
    await this.#publish(signal);
    this.#hasPublished = true;
    await this.#deleteOrphans(signal);
  }

  async #publish(signal: AbortSignal): Promise<void> {
    const { client, informers, service, yieldsToSelector } = this.#options;
    const options = { namespace: namespaceOf(service), signal };
    const stored = informers.informer(services).get(options.namespace, service.metadata.name ?? '');
    const isYielded = yieldsToSelector && Object.keys(stored?.spec?.selector ?? {}).length > 0;
    for (const wanted of [this.#options.slice()].flat()) {
      // Not from the cache, which lags when the instance comes back after a partition.
      const slice = await unlessGone(client.get(endpointSlices, wanted.metadata.name ?? '', options));
      const updated = slice && updatedSlice(slice, wanted);
      if (isYielded) await (slice && this.#delete(slice, signal));
      else if (slice === undefined) await client.create(endpointSlices, wanted, options);
      else if (updated !== undefined) await client.update(endpointSlices, updated, options);
    }
    if (stored === undefined)
      await client.create(services, service, options).catch((error: unknown) => {
        if (!isAlreadyExists(error)) throw error;
      });
  }

  /** Deletes the slices that are not named after a registered address, whatever the form of their names. */
  async #deleteOrphans(signal: AbortSignal): Promise<void> {
    const { instances } = this.#options;
    const orphansOf = (slices: readonly Stored<EndpointSlice>[], addresses: readonly string[]) => {
      const suffixes = addresses.map(sliceSuffixOf);
      return slices.filter(({ metadata }) => !suffixes.some((suffix) => metadata.name.endsWith(suffix)));
    };
    const known = instances.active.map(({ address }) => address);
    const suspects = orphansOf(this.#managed(), known);
    if (suspects.length === 0) return;
    // The slice of a new instance may have arrived before the news of its registration.
    const registered = await instances.readAddresses(signal);
    for (const slice of orphansOf(suspects, [...known, ...registered])) await this.#delete(slice, signal);
  }

  async #delete({ metadata }: Stored<EndpointSlice>, signal: AbortSignal): Promise<void> {
    const { name, namespace, resourceVersion = '' } = metadata;
    const body = { preconditions: { resourceVersion } };
    await unlessGone(this.#options.client.delete(endpointSlices, name, { namespace, body, signal }));
  }
}
