/** Reconciles the APIServices of locally served group versions (kube-aggregator's autoregister and crdregistration). */
import {
  apiServices,
  builtInResources,
  customResourceDefinitions,
  equalJson,
  isAlreadyExists,
  isConflict,
  isNotFound,
  type UnstructuredObject,
} from '@naru/api';
import { WorkQueue, WorkQueueMetrics, type Clock, type Logger, type Registry } from '@naru/component';
import { deleteObject } from '../registry/deletion.ts';
import type { ResourceStack } from '../registry/resource-stack.ts';
import { loopbackContext } from '../request/request-context.ts';
import { isAutoManaged, desiredApiServices } from './api-services.ts';

interface AutoRegistrationOptions {
  readonly stack: ResourceStack;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly registry: Registry;
}

export class AutoRegistration {
  readonly #options: AutoRegistrationOptions;
  readonly #queue: WorkQueue<string>;

  constructor(options: AutoRegistrationOptions) {
    this.#options = options;
    const { clock, registry } = options;
    const metrics = new WorkQueueMetrics({ registry, name: 'autoregister', clock });
    this.#queue = new WorkQueue({ clock, metrics, baseDelayMs: 100, maxDelayMs: 5000 });
  }

  /** Queues an APIService for reconciliation after it or its CRD changed. */
  enqueue(name: string): void {
    this.#queue.add(name);
  }

  /** Reconciles until the signal aborts. The CRD cache must be synced before the call. */
  async run(signal: AbortSignal): Promise<void> {
    const { caches, writes } = this.#options.stack;
    for (const name of this.#desired().keys()) this.enqueue(name);
    for (const { metadata } of caches.list(apiServices)) this.enqueue(metadata.name);
    await this.#queue.run(
      {
        workers: 5,
        reconcile: async (name) => await writes.reconcile(async () => await this.#reconcile(name)),
        failed: (name, error) => this.#options.logger.warn({ err: error, name }, 'failed to register an APIService'),
      },
      signal,
    );
  }

  #desired(): ReturnType<typeof desiredApiServices> {
    return desiredApiServices(builtInResources, this.#options.stack.caches.list(customResourceDefinitions));
  }

  async #reconcile(name: string): Promise<void> {
    const { stack, clock } = this.#options;
    const registry = stack.registryOf(apiServices);
    if (registry === undefined) return;
    const desired = this.#desired().get(name) as unknown as UnstructuredObject | undefined;
    const current = stack.caches.get(apiServices, '', name) as unknown as UnstructuredObject | undefined;
    const context = loopbackContext('', clock.now());
    try {
      if (current === undefined) {
        if (desired !== undefined) await registry.create(structuredClone(desired), context);
      } else if (!isAutoManaged(current)) return;
      else if (desired === undefined) await deleteObject(registry, name, {}, context);
      else if (!equalJson(current['spec'], desired['spec']))
        await registry.update(name, '', (old) => ({ ...old, spec: desired['spec'] }), context);
    } catch (error) {
      if (!isAlreadyExists(error) && !isNotFound(error) && !isConflict(error)) throw error;
    }
  }
}
