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
 * A status is written once its Ingress has been left alone for this long. A client that creates and then updates one meets no conflict,
 * and two controllers that disagree do not overwrite each other as fast as they can.
 */
const QUIET_MS = 2000;
/** One that never rests gets its status after this long. */
const DELAY_MS_MAX = 20_000;

/** An Ingress whose status is to be written. */
interface Outdated {
  readonly resourceVersion: string | undefined;
  readonly sinceMs: number;
  readonly dueMs: number;
}

interface StatusWriterOptions {
  readonly client: Client;
  readonly informers: InformerFactory;
  readonly routing: ClusterRouting;
  /** Where clients reach this proxy. */
  readonly address: string;
  /** The IngressClass that is made if it is missing; undefined: that is somebody else's business. */
  readonly ingressClass: string | undefined;
  readonly logger: Logger;
  readonly clock: Clock;
}

/** Says of each Ingress that is served where it is reached. */
export class StatusWriter implements AsyncDisposable {
  readonly #options: StatusWriterOptions;
  readonly #controller: Controller;
  /** By uid. */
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
    // All at once: which Ingresses are served depends on the classes.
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

  /** Those whose time has come; for the others the controller is woken again. */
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
