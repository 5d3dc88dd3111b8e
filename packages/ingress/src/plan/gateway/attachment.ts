/** Attaches routes to Gateway listeners. A malformed object affects only itself, even if its CRD has no schema. */
import { keyOf, labelSelectorFrom, namespaceOf, type Labels, type Stored } from '@naru/api';
import { messageOf } from '@naru/component';
import { byAge, proxyChoiceProblem } from '../model/route.ts';
import { BackendTlsPolicies, type PlannedPolicy } from './backend-tls-policy.ts';
import { no, yes, type Finding } from './finding.ts';
import { commonHostname } from './hostnames.ts';
import { planGateway, type ListenerInput, type ListenerPlan, type PlannedGateway } from './listeners.ts';
import {
  GATEWAY_GROUP,
  gatewayController,
  type BackendTLSPolicy,
  type Gateway,
  type GatewayClass,
  type ParentReference,
} from './objects.ts';
import { compileRoute, routeKey, type CompiledRoute, type KindedRoute } from './route-rules.ts';

/** The cluster state from which Gateways are planned. */
export interface GatewayInput extends ListenerInput {
  readonly classes: readonly GatewayClass[];
  readonly gateways: readonly Stored<Gateway>[];
  readonly routes: readonly KindedRoute[];
  readonly policies: readonly Stored<BackendTLSPolicy>[];
  /** The labels of a namespace; undefined if it does not exist. */
  readonly labelsOf: (namespace: string) => Labels | undefined;
}

export interface ParentPlan {
  readonly parentRef: ParentReference;
  readonly findings: readonly Finding[];
}

export interface GatewayPlan {
  /** The names of this controller's GatewayClasses. */
  readonly classes: ReadonlySet<string>;
  /** The Gateways of those classes by key, oldest first. */
  readonly gateways: ReadonlyMap<string, PlannedGateway>;
  /** By route kind and key: the parentRefs that name one of those Gateways. */
  readonly parents: ReadonlyMap<string, readonly ParentPlan[]>;
  /** All BackendTLSPolicies by key. */
  readonly policies: ReadonlyMap<string, PlannedPolicy>;
}

export function planGateways(input: GatewayInput): GatewayPlan {
  const classes = new Map(
    input.classes.filter(({ spec }) => spec?.controllerName === gatewayController).map((each) => [keyOf(each), each]),
  );
  const gateways = new Map(
    input.gateways.toSorted(byAge).flatMap((gateway) => {
      const ofClass = classes.get(gateway.spec?.gatewayClassName);
      return ofClass === undefined ? [] : [[keyOf(gateway), planGateway(gateway, ofClass, input)] as const];
    }),
  );
  const policies = new BackendTlsPolicies(input.policies, input);
  const parents = new Map(
    input.routes
      .toSorted((a, b) => byAge(a.route, b.route))
      .map((source) => [routeKey(source), planRoute(source, gateways, policies, input)]),
  );
  return { classes: new Set(classes.keys()), gateways, parents, policies: policies.all };
}

function planRoute(
  source: KindedRoute,
  gateways: GatewayPlan['gateways'],
  policies: BackendTlsPolicies,
  input: GatewayInput,
): ParentPlan[] {
  const { route } = source;
  const parentRefs: readonly ParentReference[] = Array.isArray(route.spec?.parentRefs) ? route.spec.parentRefs : [];
  let compiled: CompiledRoute | undefined;
  return parentRefs.flatMap((parentRef) => {
    const parent = gateways.get(gatewayKeyOf(parentRef, namespaceOf(route)));
    if (parent === undefined) return [];
    try {
      compiled ??= compileRoute(source, input, policies);
      const refusal = attach({ ...source, ...compiled }, parentRef, parent, input);
      const findings = [refusal ?? yes('Accepted', 'Accepted', proxyChoiceProblem(route)), compiled.resolvedRefs];
      if (refusal === undefined) for (const { ancestors } of compiled.policies) ancestors.add(keyOf(parent.gateway));
      // The API requires this prefix, and allows the condition only while it is true.
      if (refusal === undefined && compiled.problems.length > 0)
        findings.push(yes('PartiallyInvalid', 'UnsupportedValue', `Dropped Rule ${compiled.problems.join('; ')}`));
      return [{ parentRef, findings }];
    } catch (error) {
      return [{ parentRef, findings: [no('Accepted', 'UnsupportedValue', `malformed spec: ${messageOf(error)}`)] }];
    }
  });
}

/** The key of the Gateway that a parentRef names; '' if it names anything else. */
function gatewayKeyOf(parentRef: ParentReference | null, routeNamespace: string): string {
  const { group = GATEWAY_GROUP, kind = 'Gateway', namespace = routeNamespace, name } = parentRef ?? { name: '' };
  const isNamed = typeof namespace === 'string' && typeof name === 'string';
  return group === GATEWAY_GROUP && kind === 'Gateway' && isNamed ? `${namespace}/${name}` : '';
}

/** Adds the route to the listeners that a parentRef selects. Returns an Accepted=False condition if there are none, or if no rule is valid. */
function attach(
  source: KindedRoute & CompiledRoute,
  { sectionName, port }: ParentReference,
  { gateway, listeners }: PlannedGateway,
  input: GatewayInput,
): Finding | undefined {
  const refused = (reason: string, message: string): Finding => no('Accepted', reason, message);
  const selected = listeners.filter(
    ({ listener }) => listener.name === (sectionName ?? listener.name) && listener.port === (port ?? listener.port),
  );
  if (selected.length === 0)
    return refused('NoMatchingParent', 'no listener of the Gateway matches the sectionName and port of the parentRef');
  const allowing = selected.filter((each) => allows(gateway, each, source, input));
  if (allowing.length === 0)
    return refused('NotAllowedByListeners', "the listener's allowedRoutes do not allow this route");
  const { hostnames: written = [] } = source.route.spec;
  const named = allowing.flatMap((plan) => {
    const hostnames = (written.length === 0 ? [''] : written.map((each) => each.toLowerCase())).flatMap((own) => {
      const common = commonHostname(own, plan.listener.hostname ?? '');
      return common === undefined ? [] : [{ own, common }];
    });
    return hostnames.length === 0 ? [] : [{ plan, hostnames }];
  });
  if (named.length === 0)
    return refused('NoMatchingListenerHostname', "no hostname of the route matches the listener's hostname");
  const { rules, hasValidRule: isAccepted } = source;
  for (const { plan, hostnames } of named) plan.attachments.set(routeKey(source), { rules, hostnames, isAccepted });
  return isAccepted ? undefined : refused('UnsupportedValue', source.problems.join('; '));
}

function allows(
  gateway: Gateway,
  { listener, supportedKinds }: ListenerPlan,
  { kind, route }: KindedRoute,
  { labelsOf }: GatewayInput,
): boolean {
  if (!supportedKinds.includes(kind)) return false;
  const { from = 'Same', selector } = listener.allowedRoutes?.namespaces ?? {};
  if (from === 'Selector') {
    // A namespace that is not in the cache yet must not pass a NotIn or DoesNotExist selector.
    const labels = labelsOf(namespaceOf(route));
    try {
      return labels !== undefined && labelSelectorFrom(selector).matches(labels);
    } catch {
      // An invalid selector matches no namespace.
      return false;
    }
  }
  return from === 'All' || (from === 'Same' && route.metadata.namespace === gateway.metadata.namespace);
}
