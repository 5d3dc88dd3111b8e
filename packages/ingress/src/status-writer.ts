import {
  equalJson,
  INGRESS_PORTS_ANNOTATION,
  ingressClasses,
  ingresses,
  isAlreadyExists,
  isJsonObject,
  isNotFound,
  namespaceOf,
  services,
  type Ingress,
  type KubeObject,
  type Service,
  type Stored,
} from '@naru/api';
import { Controller, ignoreErrors, withoutManagedFields, type Client, type InformerFactory } from '@naru/client';
import type { Clock, Logger, Registry } from '@naru/component';
import type { ClusterRouting } from './cluster-routing.ts';
import type { IngressLoadBalancer } from './ingress-load-balancer.ts';
import type { ProxyInstances } from './instances.ts';
import { newIngressClass } from './plan/ingress/ingress-class.ts';
import { loadBalancerStatus } from './plan/published-addresses.ts';

/** The user agent, from which the API server derives the name in managedFields. */
export const FIELD_MANAGER = 'naru-ingress';

/**
 * Status is written only after the Ingress has been unchanged for this long. A client that creates and then updates an Ingress
 * thus gets no conflict, and two controllers that disagree do not overwrite each other in a hot loop.
 */
const QUIET_MS = 2000;
/** Maximum status delay for an Ingress that keeps changing. */
const DELAY_MS_MAX = 20_000;
/** Interval between attempts to bind ports 80 and 443. */
const BIND_RETRY_MS = 30_000;

/** An informer transform that drops managedFields, except the entry that shows that this controller published the address. */
export function withOwnStatusFields<T extends KubeObject>(object: T): T {
  const own = object.metadata.managedFields?.find(({ manager, fieldsV1 }) => {
    if (manager !== FIELD_MANAGER) return false;
    const owned = ['f:status', 'f:loadBalancer', 'f:ingress'].reduce<unknown>(
      (fields, key) => (isJsonObject(fields) ? fields[key] : undefined),
      fieldsV1,
    );
    return owned !== undefined;
  });
  if (own === undefined) return withoutManagedFields(object);
  object.metadata.managedFields = [own];
  return object;
}

/** Whether the cached Ingress has an address that this controller wrote. Another controller's is left alone, even if it is equal. */
const hasOwnAddress = ({ metadata, status }: Ingress): boolean =>
  metadata.managedFields !== undefined && (status?.loadBalancer?.ingress ?? []).length > 0;

/** The debounce state of an Ingress whose status is out of date. */
interface Outdated {
  readonly resourceVersion: string | undefined;
  readonly sinceMs: number;
  readonly dueMs: number;
}

/** Whether a Gateway's Service has the nodes' addresses, at which kube-proxy leaves ports 80 and 443 to the ingress. */
const needsStandardPorts = ({ metadata, status }: Service): boolean =>
  metadata.annotations?.[INGRESS_PORTS_ANNOTATION] !== undefined &&
  status?.loadBalancer?.ingress?.[0]?.ipMode === 'Proxy';

interface StatusWriterOptions {
  readonly client: Client;
  readonly informers: InformerFactory;
  readonly routing: ClusterRouting;
  readonly instances: Pick<ProxyInstances, 'isLeader' | 'published' | 'onChange'>;
  /** Its addresses replace those of the proxies. */
  readonly loadBalancer: Pick<IngressLoadBalancer, 'service' | 'published' | 'onChange'>;
  /** Tries to bind ports 80 and 443. Resolves with false if that should be retried. */
  readonly openStandardPorts: () => Promise<boolean>;
  /** Name of the IngressClass to create if it is missing; undefined creates none. */
  readonly ingressClass: string | undefined;
  readonly logger: Logger;
  readonly registry?: Registry;
  readonly clock: Clock;
}

/** Publishes the addresses of all proxies in the status of the Ingresses that they serve, and clears it in others. Only the leader writes. */
export class StatusWriter implements AsyncDisposable {
  readonly #options: StatusWriterOptions;
  readonly #controller: Controller;
  /** Pending status writes, by Ingress UID. */
  #outdated = new Map<string, Outdated>();
  /** When to try ports 80 and 443 next; undefined once they are bound. */
  #bindDueMs: number | undefined = -Infinity;

  constructor(options: StatusWriterOptions) {
    this.#options = options;
    const { clock, logger, informers } = options;
    this.#controller = new Controller({
      name: 'ingress-status',
      clock,
      logger,
      registry: options.registry,
      reconcile: async (_key, { signal }) => await this.#reconcile(signal),
    });
    // Use one queue key for all Ingresses, because an IngressClass change can affect any of them.
    const changed = (): void => this.#controller.queue.add('all');
    const handlers = { added: changed, updated: changed, deleted: changed };
    informers.informer(ingresses).addHandlers(handlers);
    informers.informer(ingressClasses).addHandlers(handlers);
    const ofService = (service: Service): void => {
      if (needsStandardPorts(service)) changed();
    };
    informers.informer(services).addHandlers({ added: ofService, updated: ofService });
    options.instances.onChange(changed);
    options.loadBalancer.onChange(changed);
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

  async #bindIfDue(): Promise<void> {
    const { clock, openStandardPorts } = this.#options;
    if (this.#bindDueMs !== undefined && this.#bindDueMs <= clock.monotonic())
      this.#bindDueMs = (await openStandardPorts()) ? undefined : clock.monotonic() + BIND_RETRY_MS;
    if (this.#bindDueMs !== undefined) this.#controller.queue.addAfter('all', this.#bindDueMs - clock.monotonic());
  }

  async #reconcile(signal: AbortSignal): Promise<void> {
    const { client, informers, routing, instances, loadBalancer, ingressClass } = this.#options;
    if (loadBalancer.service !== undefined) await this.#bindIfDue();
    if (
      instances.isLeader &&
      ingressClass !== undefined &&
      informers.informer(ingressClasses).get('', ingressClass) === undefined
    )
      await ignoreErrors(client.create(ingressClasses, newIngressClass(ingressClass), { signal }), isAlreadyExists);
    const own = new Set(routing.own());
    const formerlyOwn = informers
      .informer(ingresses)
      .list()
      .filter((each) => !own.has(each) && hasOwnAddress(each));
    // A listener on port 80 of any address keeps the host's other programs from binding 0.0.0.0:80, so wait for an Ingress.
    if (own.size > 0 || informers.informer(services).list().some(needsStandardPorts)) await this.#bindIfDue();
    if (!instances.isLeader) return this.#outdated.clear();
    const balanced = loadBalancer.published;
    const published = loadBalancerStatus(balanced.length > 0 ? balanced : instances.published);
    const outdated = [...own].filter(({ status }) => !equalJson(status?.loadBalancer, published));
    const failures: unknown[] = [];
    for (const each of this.#due([...outdated, ...formerlyOwn])) {
      const status = { loadBalancer: own.has(each) ? published : {} };
      const updated = withoutManagedFields<Ingress>({ ...each, metadata: { ...each.metadata }, status });
      const options = { namespace: namespaceOf(each), subresource: 'status', signal };
      await client.update(ingresses, updated, options).catch((error: unknown) => {
        if (!isNotFound(error)) failures.push(error);
      });
    }
    // Thrown last, so that an Ingress whose update is refused does not hold up the others.
    if (failures.length > 0) throw failures[0];
  }
}
