import {
  equalJson,
  formatTime,
  isAlreadyExists,
  isNotFound,
  setCondition,
  type ConditionLike,
  type KubeObject,
  type Resource,
} from '@naru/api';
import { Controller, type Client } from '@naru/client';
import type { Clock, Logger } from '@naru/component';
import type { GatewayRouting } from './gateway-routing.ts';
import { gatewayProblem, type Finding, type GatewayPlan, type ListenerPlan } from './plan/gateway/attachment.ts';
import {
  GATEWAY_GROUP,
  gatewayClasses,
  gatewayController,
  gateways,
  httpRoutes,
  type Gateway,
  type HTTPRoute,
} from './plan/gateway/objects.ts';

interface GatewayStatusWriterOptions {
  readonly client: Client;
  readonly routing: GatewayRouting;
  /** The IP address of this proxy, published in Gateway status. */
  readonly address: string;
  /** Name of the GatewayClass to create if this controller has none; undefined creates none. */
  readonly gatewayClass: string | undefined;
  readonly logger: Logger;
  readonly clock: Clock;
}

/** Writes the status of GatewayClasses, Gateways and HTTPRoutes. */
export class GatewayStatusWriter implements AsyncDisposable {
  readonly #options: GatewayStatusWriterOptions;
  readonly #controller: Controller;

  constructor(options: GatewayStatusWriterOptions) {
    this.#options = options;
    const { clock, logger, routing } = options;
    this.#controller = new Controller({
      name: 'gateway-status',
      clock,
      logger,
      reconcile: async (_key, { signal }) => await this.#reconcile(signal),
    });
    routing.onChange(() => this.#controller.queue.add('all'));
  }

  start(signal: AbortSignal): void {
    this.#controller.start(signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
  }

  async #reconcile(signal: AbortSignal): Promise<void> {
    const { routing, client, gatewayClass } = this.#options;
    const { plan } = routing;
    if (plan === undefined) return;
    if (gatewayClass !== undefined && plan.classes.length === 0) {
      const made = { apiVersion: `${GATEWAY_GROUP}/v1`, kind: 'GatewayClass', metadata: { name: gatewayClass } };
      await client
        .create(gatewayClasses, { ...made, spec: { controllerName: gatewayController } }, { signal })
        .catch((error: unknown) => {
          if (!isAlreadyExists(error)) throw error;
        });
    }
    for (const each of plan.classes) {
      const conditions = this.#conditions(each, each.status?.conditions, [accepted]);
      await this.#write(gatewayClasses, each, { ...each.status, conditions }, signal);
    }
    for (const each of plan.gateways) await this.#write(gateways, each, this.#statusOf(each, plan), signal);
    const routes = new Set(plan.parents.map(({ route }) => route));
    for (const each of routes) await this.#write(httpRoutes, each, this.#statusOfRoute(each, plan), signal);
  }

  #statusOf(gateway: Gateway, { listeners }: GatewayPlan): NonNullable<Gateway['status']> {
    const own = listeners.filter((each) => each.gateway === gateway);
    const { status = {} } = gateway;
    return {
      ...status,
      addresses: [{ type: 'IPAddress', value: this.#options.address }],
      conditions: this.#conditions(gateway, status.conditions, findingsOf(gateway, own, this.#options.address)),
      listeners: own.map(({ listener: { name }, findings, attachedRoutes }) => ({
        name,
        supportedKinds: [{ group: GATEWAY_GROUP, kind: 'HTTPRoute' }],
        attachedRoutes,
        conditions: this.#conditions(
          gateway,
          status.listeners?.find((each) => each.name === name)?.conditions,
          findings,
        ),
      })),
    };
  }

  /** Computes a route's status, preserving the parent entries written by other controllers. */
  #statusOfRoute(route: HTTPRoute, { parents }: GatewayPlan): NonNullable<HTTPRoute['status']> {
    const before = route.status?.parents ?? [];
    const own = parents.filter((each) => each.route === route);
    return {
      parents: [
        ...before.filter(({ controllerName }) => controllerName !== gatewayController),
        ...own.map(({ parentRef, findings }) => {
          const old = before.find(
            (each) => each.controllerName === gatewayController && equalJson(each.parentRef, parentRef),
          );
          return {
            parentRef,
            controllerName: gatewayController,
            conditions: this.#conditions(route, old?.conditions, findings),
          };
        }),
      ],
    };
  }

  #conditions(
    { metadata }: KubeObject,
    before: readonly ConditionLike[] | undefined,
    findings: readonly Finding[],
  ): readonly ConditionLike[] {
    const now = formatTime(this.#options.clock.now());
    const observedGeneration = metadata.generation ?? 0;
    return findings.reduce<readonly ConditionLike[]>(
      (conditions, finding) => setCondition(conditions, { ...finding, observedGeneration }, now),
      before ?? [],
    );
  }

  async #write<T extends KubeObject & { status?: unknown }>(
    resource: Resource<T>,
    object: T,
    status: T['status'],
    signal: AbortSignal,
  ): Promise<void> {
    if (equalJson(object.status, status)) return;
    const { namespace } = object.metadata;
    const options = { ...(namespace === undefined ? {} : { namespace }), subresource: 'status', signal };
    await this.#options.client.update(resource, { ...object, status }, options).catch((error: unknown) => {
      if (!isNotFound(error)) throw error;
    });
  }
}

const accepted: Finding = { type: 'Accepted', status: 'True', reason: 'Accepted', message: '' };

function findingsOf(gateway: Gateway, listeners: readonly ListenerPlan[], address: string): Finding[] {
  const programmed = { type: 'Programmed', status: 'True', reason: 'Programmed', message: '' } as const;
  const refused = (finding: Finding): Finding[] => [
    finding,
    { ...programmed, status: 'False', reason: 'Invalid', message: finding.message },
  ];
  const problem = gatewayProblem(gateway);
  if (problem !== undefined) return refused(problem);
  const other = gateway.spec.addresses?.find(({ value = '' }) => value !== '' && value !== address);
  if (other !== undefined) {
    const message = `${other.value} is not an address of this proxy`;
    return [accepted, { ...programmed, status: 'False', reason: 'AddressNotUsable', message }];
  }
  const reason = 'ListenersNotValid';
  if (!listeners.some(({ isServed }) => isServed))
    return refused({ ...accepted, status: 'False', reason, message: 'no listener is valid; see status.listeners' });
  if (listeners.every(({ isServed }) => isServed)) return [accepted, programmed];
  return [{ ...accepted, reason, message: 'some listeners are invalid; see status.listeners' }, programmed];
}
