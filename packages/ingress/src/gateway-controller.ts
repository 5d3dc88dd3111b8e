import {
  equalJson,
  formatTime,
  isAlreadyExists,
  isConflict,
  isStatusError,
  keyOf,
  splitKey,
  type KubeObject,
  type Resource,
  type Stored,
} from '@naru/api';
import { Controller, ignoreErrors, unlessGone, type Client, type InformerFactory } from '@naru/client';
import type { Clock, Logger, Registry } from '@naru/component';
import type { GatewayAddresses } from './gateway-addresses.ts';
import type { GatewayRouting } from './gateway-routing.ts';
import type { ProxyInstances } from './instances.ts';
import type { GatewayPlan } from './plan/gateway/attachment.ts';
import { policyFindings } from './plan/gateway/backend-tls-policy.ts';
import {
  backendTlsPolicyVersions,
  GATEWAY_GROUP,
  gatewayClasses,
  gatewayController,
  gateways,
  routeResources,
  type Gateway,
  type RouteKind,
} from './plan/gateway/objects.ts';
import { classStatus, gatewayStatus, policyStatus, routeStatus, type OwnAddress } from './plan/gateway/status.ts';

/** The queue key that stands for every object. Other keys are `KIND NAMESPACE/NAME`. */
const ALL = 'all';
/** Changes within this time share one plan. */
const BATCH_MS = 50;
/** Delay before a changed status or slice is repaired, so that a writer that disagrees causes no hot loop. */
const REPAIR_DELAY_MS = 1000;
const WORKERS = 4;

const resources: readonly Resource[] = [
  gatewayClasses,
  gateways,
  ...Object.values(routeResources),
  ...backendTlsPolicyVersions,
];

interface GatewayControllerOptions {
  readonly client: Client;
  readonly gatewayInformers: InformerFactory;
  readonly routing: GatewayRouting;
  /** Undefined if Gateways get no addresses of their own. */
  readonly addresses: GatewayAddresses | undefined;
  /** Only the leader writes statuses and the class. */
  readonly instances: ProxyInstances;
  /** Name of the GatewayClass to create if this controller has none; undefined creates none. */
  readonly gatewayClass: string | undefined;
  readonly logger: Logger;
  readonly registry?: Registry;
  readonly clock: Clock;
}

/** Reconciles GatewayClasses, Gateways, routes and policies one by one, so that a failing object does not hold up the others. */
export class GatewayController implements AsyncDisposable {
  readonly #options: GatewayControllerOptions;
  readonly #controller: Controller;

  constructor(options: GatewayControllerOptions) {
    this.#options = options;
    const { clock, logger, routing, addresses, gatewayInformers } = options;
    this.#controller = new Controller({
      name: 'gateway',
      workers: WORKERS,
      clock,
      logger,
      registry: options.registry,
      reconcile: async (key, { signal }) => await this.#reconcile(key, signal),
    });
    const { queue } = this.#controller;
    for (const source of [routing, routing.authorities]) source.onChange(() => queue.addAfter(ALL, BATCH_MS));
    addresses?.onChange((key, changed) =>
      queue.addAfter(`Gateway ${key}`, changed === 'slice' ? REPAIR_DELAY_MS : BATCH_MS),
    );
    for (const resource of resources)
      gatewayInformers.informer(resource).addHandlers({
        updated: (object) => queue.addAfter(`${resource.kind} ${keyOf(object)}`, REPAIR_DELAY_MS),
        deleted: (object) => queue.add(`${resource.kind} ${keyOf(object)}`),
      });
  }

  start(signal: AbortSignal): void {
    this.#controller.start(signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
  }

  async #reconcile(queueKey: string, signal: AbortSignal): Promise<void> {
    const { routing, addresses, gatewayInformers } = this.#options;
    // Once the caches have synced, the routing reports a change.
    const { plan } = routing;
    if (plan === undefined) return;
    const [kind, key = ''] = queueKey.split(' ');
    const { namespace, name } = splitKey(key);
    const get = <T extends KubeObject>(resource: Resource<T>): Stored<T> | undefined =>
      gatewayInformers.informer(resource).get(namespace, name);
    if (queueKey === ALL) {
      for (const resource of resources)
        for (const object of gatewayInformers.informer(resource).list())
          this.#controller.queue.add(`${resource.kind} ${keyOf(object)}`);
      if (plan.classes.size === 0) await this.#createClass(signal);
    } else if (kind === 'GatewayClass') {
      const object = get(gatewayClasses);
      if (object !== undefined && plan.classes.has(name))
        await this.#write(gatewayClasses, object, classStatus(object, this.#now()), signal);
    } else if (kind === 'Gateway') {
      const gateway = get(gateways);
      if (gateway === undefined) await addresses?.release(key);
      else await this.#reconcileGateway(gateway, plan, signal);
    } else if (kind === 'BackendTLSPolicy') {
      const { policyResource: resource, authorities } = routing;
      const [policy, planned] = [resource && get(resource), plan.policies.get(key)];
      if (resource === undefined || policy === undefined || planned === undefined) return;
      const { ancestors, sources } = planned;
      // The first list of a ConfigMap is reported as a change.
      if (ancestors.size > 0 && !sources.every((each) => authorities.hasSynced(each))) return;
      const findings = policyFindings(
        planned,
        sources.flatMap((each) => authorities.problemOf(each) ?? []),
      );
      await this.#write(resource, policy, policyStatus(policy, ancestors, findings, this.#now()), signal);
    } else {
      const resource = routeResources[kind as RouteKind];
      const route = get(resource);
      if (route !== undefined)
        await this.#write(resource, route, routeStatus(route, plan.parents.get(queueKey) ?? [], this.#now()), signal);
    }
  }

  async #createClass(signal: AbortSignal): Promise<void> {
    const { client, instances, gatewayClass: name } = this.#options;
    if (name === undefined || !instances.isLeader) return;
    const made = { apiVersion: `${GATEWAY_GROUP}/v1`, kind: 'GatewayClass', metadata: { name } };
    const gatewayClass = { ...made, spec: { controllerName: gatewayController } };
    await ignoreErrors(client.create(gatewayClasses, gatewayClass, { signal }), isAlreadyExists);
  }

  async #reconcileGateway(gateway: Stored<Gateway>, plan: GatewayPlan, signal: AbortSignal): Promise<void> {
    const { addresses, instances } = this.#options;
    const published = [...new Set(instances.details.flatMap((each) => each.published[0]?.ip ?? []))];
    const planned = plan.gateways.get(keyOf(gateway));
    // Read now, because `own` is unknown to a proxy that becomes the leader in between.
    const { isLeader } = instances;
    const report = async (own: OwnAddress | undefined): Promise<void> => {
      if (planned !== undefined && isLeader)
        await this.#write(gateways, gateway, gatewayStatus(gateway, planned, { own, published }, this.#now()), signal);
    };
    let own: OwnAddress | undefined;
    try {
      own = await addresses?.reconcile(gateway, planned, signal);
    } catch (error) {
      if (isAlreadyExists(error)) {
        // The cache has not seen the last write yet.
        this.#controller.queue.addAfter(`Gateway ${keyOf(gateway)}`, REPAIR_DELAY_MS);
        return;
      }
      // A refusal, by a quota for example, needs the user's attention. Other errors pass, and leave the status as it is.
      if (isStatusError(error) && !isConflict(error) && error.code < 500 && error.code !== 429)
        await report({ address: undefined, message: `failed to write the Gateway's Service: ${error.message}` });
      throw error;
    }
    await report(own);
  }

  #now(): string {
    return formatTime(this.#options.clock.now());
  }

  async #write<T extends KubeObject & { status?: unknown }>(
    resource: Resource<T>,
    object: T,
    status: T['status'],
    signal: AbortSignal,
  ): Promise<void> {
    if (!this.#options.instances.isLeader || equalJson(object.status, status)) return;
    await unlessGone(this.#options.client.update(resource, { ...object, status }, { subresource: 'status', signal }));
  }
}
