import {
  equalJson,
  ingressClasses,
  ingresses,
  isAlreadyExists,
  isNotFound,
  namespaceOf,
  type Ingress,
  type Stored,
} from '@naru/api';
import { Controller, type Client, type InformerFactory } from '@naru/client';
import type { Clock, Logger } from '@naru/component';
import type { ClusterRouting } from './cluster-routing.ts';
import { newIngressClass } from './plan/ingress-class.ts';

/**
 * Status is written only after the Ingress has been unchanged for this long. A client that creates and then updates an Ingress
 * thus gets no conflict, and two controllers that disagree do not overwrite each other in a hot loop.
 */
const QUIET_MS = 2000;
/** Maximum status delay for an Ingress that keeps changing. */
const DELAY_MS_MAX = 20_000;

/** The debounce state of an Ingress whose status is out of date. */
interface Outdated {
  readonly resourceVersion: string | undefined;
  readonly sinceMs: number;
  readonly dueMs: number;
}

interface StatusWriterOptions {
  readonly client: Client;
  readonly informers: InformerFactory;
  readonly routing: ClusterRouting;
  /** The IP address of this proxy, published in Ingress status. */
  readonly address: string;
  /** Name of the IngressClass to create if it is missing; undefined creates none. */
  readonly ingressClass: string | undefined;
  readonly logger: Logger;
  readonly clock: Clock;
}

/** Publishes this proxy's address in the status of each Ingress that it serves. */
export class StatusWriter implements AsyncDisposable {
  readonly #options: StatusWriterOptions;
  readonly #controller: Controller;
  /** Pending status writes, by Ingress UID. */
  #outdated = new Map<string, Outdated>();

  constructor(options: StatusWriterOptions) {
    this.#options = options;
    const { clock, logger, informers } = options;
    this.#controller = new Controller({
      name: 'ingress-status',
      clock,
      logger,
      reconcile: async (_key, { signal }) => await this.#reconcile(signal),
    });
    // Use one queue key for all Ingresses, because an IngressClass change can affect any of them.
    const changed = (): void => this.#controller.queue.add('all');
    const handlers = { added: changed, updated: changed, deleted: changed };
    informers.informer(ingresses).addHandlers(handlers);
    informers.informer(ingressClasses).addHandlers(handlers);
  }

  start(signal: AbortSignal): void {
    this.#options.informers.synced({ signal }).then(
      () => {
        this.#controller.queue.add('all');
        this.#controller.start(signal);
      },
      () => undefined,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
  }

  /** Returns the Ingresses whose debounce delay has elapsed, and schedules a requeue for the others. */
  #due(outdated: readonly Stored<Ingress>[]): readonly Stored<Ingress>[] {
    const now = this.#options.clock.monotonic();
    const before = this.#outdated;
    this.#outdated = new Map();
    return outdated.filter(({ metadata: { uid, resourceVersion } }) => {
      const known = before.get(uid);
      const sinceMs = known?.sinceMs ?? now;
      const isSame = known !== undefined && known.resourceVersion === resourceVersion;
      const dueMs = isSame ? known.dueMs : Math.min(now + QUIET_MS, sinceMs + DELAY_MS_MAX);
      if (dueMs <= now) return true;
      this.#outdated.set(uid, { resourceVersion, sinceMs, dueMs });
      this.#controller.queue.addAfter('all', dueMs - now);
      return false;
    });
  }

  async #reconcile(signal: AbortSignal): Promise<void> {
    const { client, informers, routing, address, ingressClass } = this.#options;
    if (ingressClass !== undefined && informers.informer(ingressClasses).get('', ingressClass) === undefined)
      await client.create(ingressClasses, newIngressClass(ingressClass), { signal }).catch((error: unknown) => {
        if (!isAlreadyExists(error)) throw error;
      });
    const loadBalancer = { ingress: [{ ip: address }] };
    const outdated = routing.own().filter(({ status }) => !equalJson(status?.loadBalancer, loadBalancer));
    for (const each of this.#due(outdated)) {
      const served: Ingress = { ...each, status: { loadBalancer } };
      const options = { namespace: namespaceOf(each), subresource: 'status', signal };
      await client.update(ingresses, served, options).catch((error: unknown) => {
        if (!isNotFound(error)) throw error;
      });
    }
  }
}
