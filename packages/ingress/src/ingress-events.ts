import { endpointSlices, ingressClasses, ingresses, services, type Stored } from '@naru/api';
import { Controller, EventRecorder, type Client, type InformerFactory } from '@naru/client';
import type { Clock, Logger, Registry } from '@naru/component';
import type { BackendCertificates } from './backend-certificates.ts';
import type { BasicAuthenticator } from './basic-auth/basic-authenticator.ts';
import type { ClusterRouting } from './cluster-routing.ts';
import type { IngressLoadBalancer } from './ingress-load-balancer.ts';
import type { ProxyInstances } from './instances.ts';
import { classNameOf, missingClassWarning } from './plan/ingress/ingress-class.ts';
import type { IngressRules } from './plan/ingress/ingress-rules.ts';
import type { Warning } from './plan/model/warning.ts';

/** Changes are collected for this long, which also lets a manifest's Secret or IngressClass arrive after its Ingress. */
const DELAY_MS = 500;
/** Events expire after an hour, so a problem that persists is reported again. */
const REPEAT_MS = 30 * 60_000;
/** Maximum number of warnings per Ingress; the event recorder drops bursts above 25. */
const WARNINGS_MAX = 12;

interface IngressEventsOptions {
  readonly client: Client;
  readonly informers: InformerFactory;
  readonly routing: ClusterRouting;
  readonly authenticator: BasicAuthenticator;
  readonly backendSecrets: BackendCertificates;
  readonly loadBalancer: IngressLoadBalancer;
  /** Only the leader reports. Undefined if this proxy has no address to register. */
  readonly instances: ProxyInstances | undefined;
  /** The IngressClass that this controller creates; its absence is temporary. */
  readonly ingressClass: string | undefined;
  readonly logger: Logger;
  readonly registry?: Registry;
  readonly clock: Clock;
}

/** Reports the errors of each Ingress, and of the ingress's LoadBalancer Service, as Warning events. */
export class IngressEvents implements AsyncDisposable {
  readonly #options: IngressEventsOptions;
  readonly #controller: Controller;
  readonly #recorder: EventRecorder;
  /** When each current warning was last reported, by Ingress UID and message. */
  #reportedMs = new Map<string, number>();

  constructor(options: IngressEventsOptions) {
    this.#options = options;
    const { client, informers, authenticator, clock, logger } = options;
    this.#recorder = new EventRecorder({ client, component: 'naru-ingress', logger, clock });
    this.#controller = new Controller({
      name: 'ingress-events',
      clock,
      logger,
      registry: options.registry,
      reconcile: async () => await this.#reconcile(),
    });
    const changed = (): void => this.#controller.queue.addAfter('all', DELAY_MS);
    const handlers = { added: changed, updated: changed, deleted: changed };
    informers.informer(ingresses).addHandlers(handlers);
    informers.informer(ingressClasses).addHandlers(handlers);
    informers.informer(services).addHandlers(handlers);
    informers.informer(endpointSlices).addHandlers(handlers);
    authenticator.onChange(changed);
    options.backendSecrets.onChange(changed);
    options.instances?.onChange(changed);
  }

  start(signal: AbortSignal): void {
    this.#options.informers.synced({ signal }).then(
      () => this.#controller.start(signal),
      () => undefined,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#recorder[Symbol.asyncDispose]();
    await this.#controller[Symbol.asyncDispose]();
  }

  async #reconcile(): Promise<{ readonly requeueAfterMs: number }> {
    const { instances, clock, logger } = this.#options;
    const before = this.#reportedMs;
    this.#reportedMs = new Map();
    // Every proxy computes them, because that also starts the watches of their Secrets.
    const all = this.#warnings();
    for (const [ingress, warnings] of instances?.isLeader === false ? [] : all)
      for (const warning of warnings.slice(0, WARNINGS_MAX)) {
        const key = `${ingress.metadata.uid} ${warning.message}`;
        const lastMs = this.#reportedMs.get(key) ?? before.get(key) ?? -Infinity;
        const isDue = clock.monotonic() - lastMs >= REPEAT_MS;
        this.#reportedMs.set(key, isDue ? clock.monotonic() : lastMs);
        if (!isDue) continue;
        const { namespace, name } = ingress.metadata;
        if (!before.has(key)) logger.warn({ ingress: `${namespace}/${name}`, ...warning }, 'problem with an ingress');
        this.#recorder.event(ingress, { type: 'Warning', ...warning });
        // Waiting keeps many Ingresses from overflowing the recorder's queue.
        await this.#recorder.flushed();
      }
    return { requeueAfterMs: REPEAT_MS / 6 };
  }

  #warnings(): (readonly [Stored, readonly Warning[]])[] {
    const { informers, routing, loadBalancer, ingressClass } = this.#options;
    const { table } = routing;
    const classes = informers.informer(ingressClasses).list();
    const unserved = informers
      .informer(ingresses)
      .list()
      .flatMap((each) => {
        const warning = classNameOf(each) === ingressClass ? undefined : missingClassWarning(each, classes);
        return warning === undefined ? [] : [[each, [warning]] as const];
      });
    const served = table.ingresses.map(
      (each) => [each.object, [...this.#referenceWarnings(each), ...table.warningsOf(each)]] as const,
    );
    const { service, problem } = loadBalancer;
    if (service === undefined || problem === undefined) return [...unserved, ...served];
    const message = `The ingress does not serve this Service: ${problem}`;
    return [...unserved, ...served, [service, [{ reason: 'InvalidLoadBalancer', message }]]];
  }

  /** The problems of the Secrets, the authentication server and the Services that an Ingress refers to. */
  #referenceWarnings({ settings, rules }: IngressRules): Warning[] {
    const { routing, authenticator, backendSecrets } = this.#options;
    const { basicAuth, externalAuth } = settings.protection ?? {};
    const ofServer = externalAuth?.server && routing.unresolvedAuthEndpoints(externalAuth.server).problem;
    const ofSecret = basicAuth && authenticator.problemOf(basicAuth);
    const ofTls =
      settings.forwarding.transport?.tls?.sources.flatMap((each) => backendSecrets.problemOf(each) ?? []) ?? [];
    const ofServices = rules.flatMap(({ backend }) => {
      const problem = backend && routing.unresolvedEndpoints(backend)?.problem;
      return problem === undefined ? [] : [`Service ${backend?.service}: ${problem}`];
    });
    return [
      ...(ofSecret === undefined ? [] : [{ reason: 'InvalidAuthSecret', message: ofSecret } as const]),
      ...ofTls.map(
        (each) => ({ reason: 'InvalidBackendSecret', message: `Requests get 503 because the ${each}` }) as const,
      ),
      ...(ofServer === undefined ? [] : [{ reason: 'InvalidAuthURL', message: `auth-url: ${ofServer}` } as const]),
      ...[...new Set(ofServices)].slice(0, 3).map((message) => ({ reason: 'InvalidEndpoints', message }) as const),
    ];
  }
}
