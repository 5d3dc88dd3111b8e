/** Computes the status of GatewayClasses, Gateways, routes and policies. Entries that other controllers wrote are kept, in their order. */
import { equalJson, removeCondition, setCondition, splitKey, type ConditionLike, type KubeObject } from '@naru/api';
import type { ParentPlan } from './attachment.ts';
import { no, yes, type Finding } from './finding.ts';
import { classProblem, type PlannedGateway } from './listeners.ts';
import {
  GATEWAY_GROUP,
  gatewayController,
  type BackendTLSPolicy,
  type Gateway,
  type GatewayClass,
  type GatewayRoute,
} from './objects.ts';

/** The CRDs' limits; exceeding one would make the API server refuse the whole status. */
const MESSAGE_LENGTH_MAX = 32_768;
const ADDRESSES_MAX = 16;
const ANCESTORS_MAX = 16;

/** The state of a Gateway's own address. */
export interface OwnAddress {
  /** Undefined until it is assigned and has endpoints. */
  readonly address: string | undefined;
  /** How to reach the Gateway, or why it has no address. */
  readonly message: string;
}

export interface GatewayAddresses {
  /** Undefined if the Gateway needs no address of its own. */
  readonly own: OwnAddress | undefined;
  /** One address of the shared ports for each proxy. */
  readonly published: readonly string[];
}

export function classStatus(object: GatewayClass, now: string): GatewayClass['status'] {
  const findings = [classProblem(object) ?? yes('Accepted')];
  return { ...object.status, conditions: withFindings(object, object.status?.conditions, findings, now) };
}

export function gatewayStatus(
  gateway: Gateway,
  planned: PlannedGateway,
  { own, published }: GatewayAddresses,
  now: string,
): Gateway['status'] {
  const { status = {} } = gateway;
  const { listeners } = planned;
  const hasSharedOnly = listeners.some(({ isServed, isDedicated }) => isServed && !isDedicated);
  const addresses = [...(own?.address === undefined ? [] : [own.address]), ...(hasSharedOnly ? published : [])].slice(
    0,
    ADDRESSES_MAX,
  );
  return {
    ...status,
    addresses: addresses.map((value) => ({ type: 'IPAddress', value })),
    conditions: withFindings(gateway, status.conditions, gatewayFindings(planned, own, addresses), now),
    listeners: listeners.map(({ listener: { name }, findings, supportedKinds, attachments }) => ({
      name,
      supportedKinds: supportedKinds.map((kind) => ({ group: GATEWAY_GROUP, kind })),
      attachedRoutes: [...attachments.values()].filter(({ isAccepted }) => isAccepted).length,
      conditions: withFindings(gateway, status.listeners?.find((old) => old.name === name)?.conditions, findings, now),
    })),
  };
}

function gatewayFindings(
  { problem, listeners, requestedAddresses }: PlannedGateway,
  own: OwnAddress | undefined,
  addresses: readonly string[],
): Finding[] {
  const refused = (finding: Finding): Finding[] => [finding, no('Programmed', 'Invalid', finding.message)];
  if (problem !== undefined) return refused(problem);
  if (!listeners.some(({ isServed }) => isServed))
    return refused(no('Accepted', 'ListenersNotValid', 'no listener is valid; see status.listeners'));
  const accepted = listeners.every(({ isServed }) => isServed)
    ? yes('Accepted')
    : yes('Accepted', 'ListenersNotValid', 'some listeners are invalid; see status.listeners');
  const missing = requestedAddresses.find((each) => !addresses.includes(each));
  if (missing !== undefined) {
    const cause = own?.message ?? 'the Gateway has no Service';
    return [accepted, no('Programmed', 'AddressNotUsable', `${missing} is not assigned: ${cause}`)];
  }
  if (own !== undefined && own.address === undefined)
    return [accepted, no('Programmed', 'AddressNotAssigned', own.message)];
  return [accepted, yes('Programmed', 'Programmed', own?.message)];
}

/** Removes this controller's entries for parents that are not in the plan. */
export function routeStatus(route: GatewayRoute, plans: readonly ParentPlan[], now: string): GatewayRoute['status'] {
  const before = route.status?.parents ?? [];
  if (before.length === 0 && plans.length === 0) return route.status;
  const unwritten = new Set(plans);
  const entryOf = (plan: ParentPlan, old: readonly ConditionLike[] = []): (typeof before)[number] => {
    const { parentRef, findings } = plan;
    unwritten.delete(plan);
    const kept = ['ResolvedRefs', 'PartiallyInvalid']
      .filter((type) => !findings.some((each) => each.type === type))
      .reduce((conditions, type) => removeCondition(conditions, type), old);
    return { parentRef, controllerName: gatewayController, conditions: withFindings(route, kept, findings, now) };
  };
  const parents = before.flatMap((entry) => {
    if (entry.controllerName !== gatewayController) return [entry];
    const plan = [...unwritten].find(({ parentRef }) => equalJson(parentRef, entry.parentRef));
    return plan === undefined ? [] : [entryOf(plan, entry.conditions)];
  });
  return { ...route.status, parents: [...parents, ...[...unwritten].map((plan) => entryOf(plan))] };
}

/** @param gateways the keys of this controller's Gateways that the policy affects */
export function policyStatus(
  policy: BackendTLSPolicy,
  gateways: Iterable<string>,
  findings: readonly Finding[],
  now: string,
): BackendTLSPolicy['status'] {
  const before = policy.status?.ancestors ?? [];
  const unwritten = new Set(gateways);
  if (before.length === 0 && unwritten.size === 0) return policy.status;
  const entryOf = (key: string, old?: readonly ConditionLike[]): (typeof before)[number] => ({
    ancestorRef: { group: GATEWAY_GROUP, kind: 'Gateway', ...splitKey(key) },
    controllerName: gatewayController,
    conditions: withFindings(policy, old, findings, now),
  });
  const kept = before.flatMap((entry) => {
    if (entry.controllerName !== gatewayController) return [entry];
    const key = `${entry.ancestorRef.namespace}/${entry.ancestorRef.name}`;
    return unwritten.delete(key) ? [entryOf(key, entry.conditions)] : [];
  });
  return {
    ...policy.status,
    ancestors: [...kept, ...[...unwritten].map((key) => entryOf(key))].slice(0, ANCESTORS_MAX),
  };
}

function withFindings(
  { metadata }: KubeObject,
  before: readonly ConditionLike[] | undefined,
  findings: readonly Finding[],
  now: string,
): readonly ConditionLike[] {
  const observedGeneration = metadata.generation ?? 0;
  return findings.reduce<readonly ConditionLike[]>((conditions, finding) => {
    const message = finding.message.slice(0, MESSAGE_LENGTH_MAX).toWellFormed();
    return setCondition(conditions, { ...finding, message, observedGeneration }, now);
  }, before ?? []);
}
