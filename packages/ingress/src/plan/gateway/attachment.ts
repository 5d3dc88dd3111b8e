/** Attaches HTTPRoutes to Gateway listeners and computes the resulting status conditions. */
import { labelSelectorFrom, namespaceOf, type Labels, type Stored } from '@naru/api';
import { byAge } from '../by-age.ts';
import {
  GATEWAY_GROUP,
  gatewayController,
  type Gateway,
  type GatewayClass,
  type HTTPBackendRef,
  type HTTPRoute,
  type HTTPRouteFilter,
  type Listener,
  type ObjectReference,
  type ParentReference,
  type ReferenceGrant,
} from './objects.ts';

/** The cluster state from which Gateways are planned. */
export interface GatewayInput {
  readonly classes: readonly GatewayClass[];
  readonly gateways: readonly Gateway[];
  readonly routes: readonly Stored<HTTPRoute>[];
  readonly grants: readonly ReferenceGrant[];
  /** The labels of a namespace; undefined if it does not exist. */
  readonly labelsOf: (namespace: string) => Labels | undefined;
  readonly hasCertificate: (namespace: string, secret: string) => boolean;
  readonly hasPort: (namespace: string, service: string, port: number) => boolean;
  /** The ports that listeners may use: the standard port and the port that this proxy binds. */
  readonly ports: { readonly HTTP: readonly number[]; readonly HTTPS: readonly number[] };
}

/** A route attached to a listener under one hostname; '' matches any host. */
export interface Attachment {
  readonly route: Stored<HTTPRoute>;
  readonly isEncrypted: boolean;
  readonly hostname: string;
}

/** A status condition without its lastTransitionTime and observedGeneration. */
export interface Finding {
  readonly type: string;
  readonly status: 'True' | 'False';
  readonly reason: string;
  readonly message: string;
}

export interface ListenerPlan {
  readonly gateway: Gateway;
  readonly listener: Listener;
  readonly findings: readonly Finding[];
  readonly isServed: boolean;
  /** The listener's TLS Secret, as NAMESPACE/NAME. */
  readonly secret: string | undefined;
  attachedRoutes: number;
}

interface ParentPlan {
  readonly route: Stored<HTTPRoute>;
  readonly parentRef: ParentReference;
  readonly findings: readonly Finding[];
}

export interface GatewayPlan {
  readonly classes: readonly GatewayClass[];
  readonly gateways: readonly Gateway[];
  readonly listeners: readonly ListenerPlan[];
  readonly parents: readonly ParentPlan[];
  readonly attachments: readonly Attachment[];
}

const yes = (type: string, reason: string = type): Finding => ({ type, status: 'True', reason, message: '' });
const no = (type: string, reason: string, message: string): Finding => ({ type, status: 'False', reason, message });

export function planGateways(input: GatewayInput): GatewayPlan {
  const classes = input.classes.filter(({ spec }) => spec.controllerName === gatewayController);
  const names = new Set(classes.map(({ metadata }) => metadata.name));
  const gateways = input.gateways.filter(({ spec }) => names.has(spec.gatewayClassName)).toSorted(byAge);
  const listeners = gateways.flatMap((gateway) =>
    gateway.spec.listeners.map((listener) => planListener(gateway, listener, input)),
  );
  const attachments: Attachment[] = [];
  const parents = input.routes.flatMap((route) =>
    (route.spec.parentRefs ?? []).flatMap((parentRef): ParentPlan[] => {
      const gateway = gateways.find((each) => isReferred(parentRef, each, route));
      if (gateway === undefined) return [];
      const own = listeners.filter((each) => each.gateway === gateway);
      const attached = attach(route, parentRef, own, input);
      const findings = [Array.isArray(attached) ? yes('Accepted') : attached, resolved(route, input)];
      if (Array.isArray(attached)) attachments.push(...attached);
      return [{ route, parentRef, findings }];
    }),
  );
  return { classes, gateways, listeners, parents, attachments };
}

function isReferred({ group, kind, namespace, name }: ParentReference, gateway: Gateway, route: HTTPRoute): boolean {
  return (
    (group ?? GATEWAY_GROUP) === GATEWAY_GROUP &&
    (kind ?? 'Gateway') === 'Gateway' &&
    (namespace ?? route.metadata.namespace) === gateway.metadata.namespace &&
    name === gateway.metadata.name
  );
}

/** The Accepted=False condition of a Gateway with unsupported settings; undefined if it has none. */
export function gatewayProblem({ spec }: Gateway): Finding | undefined {
  if (spec.infrastructure?.parametersRef !== undefined)
    return no('Accepted', 'InvalidParameters', 'spec.infrastructure.parametersRef is not supported');
  const { type } = spec.addresses?.find((each) => (each.type ?? 'IPAddress') !== 'IPAddress') ?? {};
  if (type === undefined) return undefined;
  return no('Accepted', 'UnsupportedAddress', `address type ${type} is not supported; use IPAddress`);
}

function planListener(gateway: Gateway, listener: Listener, input: GatewayInput): ListenerPlan {
  const accepted = acceptListener(gateway, listener, input);
  const certificate = listener.protocol === 'HTTPS' ? findCertificate(gateway, listener, input) : '';
  const others = (listener.allowedRoutes?.kinds ?? []).filter((each) => !isHttpRoute(each));
  const refs =
    typeof certificate !== 'string'
      ? certificate
      : others.length > 0
        ? no('ResolvedRefs', 'InvalidRouteKinds', `route kind ${others[0]?.kind} is not supported; use HTTPRoute`)
        : yes('ResolvedRefs');
  const isServed =
    gatewayProblem(gateway) === undefined && accepted.status === 'True' && typeof certificate === 'string';
  const programmed = isServed
    ? yes('Programmed')
    : no('Programmed', 'Invalid', 'the listener or its Gateway is invalid; see the other conditions');
  const conflicted: Finding = { type: 'Conflicted', status: 'False', reason: 'NoConflicts', message: '' };
  return {
    gateway,
    listener,
    isServed,
    secret: typeof certificate === 'string' && certificate !== '' ? certificate : undefined,
    findings: [accepted, refs, programmed, conflicted],
    attachedRoutes: 0,
  };
}

const isHttpRoute = ({ group, kind }: { readonly group?: string; readonly kind: string }): boolean =>
  (group ?? GATEWAY_GROUP) === GATEWAY_GROUP && kind === 'HTTPRoute';

function acceptListener(gateway: Gateway, { protocol, port, tls }: Listener, { ports }: GatewayInput): Finding {
  if (protocol !== 'HTTP' && protocol !== 'HTTPS')
    return no('Accepted', 'UnsupportedProtocol', `protocol ${protocol} is not supported; use HTTP or HTTPS`);
  if (protocol === 'HTTPS' && (tls?.mode ?? 'Terminate') !== 'Terminate')
    return no('Accepted', 'UnsupportedProtocol', `TLS mode ${tls?.mode} is not supported; use Terminate`);
  // Reject the listener, because ignoring client certificate validation would admit unauthenticated clients.
  if (protocol === 'HTTPS' && (tls?.frontendValidation !== undefined || gateway.spec.tls !== undefined))
    return no(
      'Accepted',
      'UnsupportedProtocol',
      'client certificate validation (tls.frontendValidation, spec.tls) is not supported',
    );
  if (!ports[protocol].includes(port))
    return no('Accepted', 'PortUnavailable', `an ${protocol} listener must use port ${ports[protocol].join(' or ')}`);
  return yes('Accepted');
}

/** Returns the listener's TLS Secret as NAMESPACE/NAME, or a ResolvedRefs=False condition. */
function findCertificate(gateway: Gateway, { tls }: Listener, input: GatewayInput): string | Finding {
  const invalid = (message: string): Finding => no('ResolvedRefs', 'InvalidCertificateRef', message);
  const [ref, ...more] = tls?.certificateRefs ?? [];
  if (ref === undefined) return invalid('an HTTPS listener requires tls.certificateRefs');
  if (more.length > 0) return invalid('tls.certificateRefs must have exactly one entry');
  const own = namespaceOf(gateway);
  const { group = '', kind = 'Secret', namespace = own, name } = ref;
  if (group !== '' || kind !== 'Secret') return invalid(`certificate kind ${kind} is not supported; use a core Secret`);
  if (!isPermitted(ref, { kind: 'Gateway', namespace: own, target: 'Secret' }, input))
    return no(
      'ResolvedRefs',
      'RefNotPermitted',
      `no ReferenceGrant in namespace ${namespace} allows this Gateway to reference Secret ${name}`,
    );
  return input.hasCertificate(namespace, name)
    ? `${namespace}/${name}`
    : invalid(
        `Secret ${namespace}/${name} is missing, is not of type kubernetes.io/tls, or has an invalid certificate or key`,
      );
}

/** Whether a reference stays in its own namespace or is allowed by a ReferenceGrant in the target namespace. */
function isPermitted(
  ref: ObjectReference,
  from: { readonly kind: string; readonly namespace: string; readonly target: string },
  { grants }: GatewayInput,
): boolean {
  if (ref.namespace === undefined || ref.namespace === from.namespace) return true;
  return grants.some(
    ({ metadata, spec }) =>
      metadata.namespace === ref.namespace &&
      spec.from.some(
        (each) => each.group === GATEWAY_GROUP && each.kind === from.kind && each.namespace === from.namespace,
      ) &&
      spec.to.some(
        (each) => each.group === '' && each.kind === from.target && (each.name === undefined || each.name === ref.name),
      ),
  );
}

/** Returns the route's attachments for one parentRef, or an Accepted=False condition. */
function attach(
  route: Stored<HTTPRoute>,
  parentRef: ParentReference,
  listeners: readonly ListenerPlan[],
  input: GatewayInput,
): Attachment[] | Finding {
  const refused = (reason: string, message: string): Finding => no('Accepted', reason, message);
  const unsupported = unsupportedField(route);
  if (unsupported !== undefined) return refused('UnsupportedValue', `${unsupported} is not supported`);
  const meant = listeners.filter(
    ({ listener: { name, port } }) => name === (parentRef.sectionName ?? name) && port === (parentRef.port ?? port),
  );
  if (meant.length === 0)
    return refused('NoMatchingParent', 'no listener of the Gateway matches the sectionName and port of the parentRef');
  const allowing = meant.filter((each) => allows(each, route, input));
  if (allowing.length === 0)
    return refused('NotAllowedByListeners', "the listener's allowedRoutes do not allow this route");
  const named = allowing.flatMap((plan) => {
    const hostnames = (route.spec.hostnames ?? []).length === 0 ? [''] : (route.spec.hostnames ?? []);
    const common = hostnames.flatMap((each) => commonHostname(each, plan.listener.hostname ?? '') ?? []);
    return common.length === 0 ? [] : [{ plan, common }];
  });
  if (named.length === 0)
    return refused('NoMatchingListenerHostname', "no hostname of the route matches the listener's hostname");
  for (const { plan } of named) plan.attachedRoutes++;
  return named
    .filter(({ plan }) => plan.isServed)
    .flatMap(({ plan: { listener }, common }) =>
      common.map((hostname) => ({ route, isEncrypted: listener.protocol === 'HTTPS', hostname })),
    );
}

function allows({ gateway, listener }: ListenerPlan, route: HTTPRoute, { labelsOf }: GatewayInput): boolean {
  const { kinds = [], namespaces: { from = 'Same', selector } = {} } = listener.allowedRoutes ?? {};
  if (kinds.length > 0 && !kinds.some(isHttpRoute)) return false;
  if (from === 'Selector') {
    try {
      return labelSelectorFrom(selector).matches(labelsOf(namespaceOf(route)) ?? {});
    } catch {
      // An invalid selector matches no namespace.
      return false;
    }
  }
  return from === 'All' || (from === 'Same' && route.metadata.namespace === gateway.metadata.namespace);
}

/** The intersection of two hostnames, either of which may be a wildcard or '' (any); undefined if they are disjoint. */
export function commonHostname(a: string, b: string): string | undefined {
  const covers = (wide: string, narrow: string): boolean =>
    wide === '' || wide === narrow || (wide.startsWith('*.') && narrow.endsWith(wide.slice(1)));
  if (covers(a, b)) return b;
  return covers(b, a) ? a : undefined;
}

const supportedFilters: ReadonlySet<string> = new Set([
  'RequestHeaderModifier',
  'ResponseHeaderModifier',
  'RequestRedirect',
  'URLRewrite',
]);

/** The first field of the route that this proxy does not support. Such a route is rejected rather than served in part. */
function unsupportedField({ spec: { rules = [] } }: HTTPRoute): string | undefined {
  const filter = (path: string, filters: readonly HTTPRouteFilter[] = []): string | undefined => {
    const found = filters.find(({ type }) => !supportedFilters.has(type));
    return found === undefined ? undefined : `${path}.filters of type ${found.type}`;
  };
  for (const [i, rule] of rules.entries()) {
    const path = `spec.rules[${i}]`;
    for (const field of ['timeouts', 'retry', 'sessionPersistence'] as const)
      if (rule[field] !== undefined) return `${path}.${field}`;
    const isRegular = ({ type }: { readonly type?: string }): boolean => type === 'RegularExpression';
    // Regular expressions are unsupported because of the risk of catastrophic backtracking.
    for (const { path: wanted = {}, headers = [], queryParams = [] } of rule.matches ?? [])
      if ([wanted, ...headers, ...queryParams].some(isRegular)) return `${path}.matches of type RegularExpression`;
    const found =
      filter(path, rule.filters) ??
      (rule.backendRefs ?? [])
        .map((each, at) => filter(`${path}.backendRefs[${at}]`, each.filters))
        .find((each) => each !== undefined);
    if (found !== undefined) return found;
  }
  return undefined;
}

function resolved(route: HTTPRoute, input: GatewayInput): Finding {
  for (const { backendRefs = [] } of route.spec.rules ?? [])
    for (const backend of backendRefs) {
      const problem = backendProblem(route, backend, input);
      if (problem !== undefined) return problem;
    }
  return yes('ResolvedRefs');
}

/** The ResolvedRefs=False condition of an invalid backendRef; undefined if it is valid. */
export function backendProblem(route: HTTPRoute, backend: HTTPBackendRef, input: GatewayInput): Finding | undefined {
  const own = namespaceOf(route);
  const { group = '', kind = 'Service', namespace = own, name, port } = backend;
  if (group !== '' || kind !== 'Service')
    return no('ResolvedRefs', 'InvalidKind', `backend kind ${kind} is not supported; use a core Service`);
  if (!isPermitted(backend, { kind: 'HTTPRoute', namespace: own, target: 'Service' }, input))
    return no(
      'ResolvedRefs',
      'RefNotPermitted',
      `no ReferenceGrant in namespace ${namespace} allows this route to reference Service ${name}`,
    );
  if (port === undefined || !input.hasPort(namespace, name, port))
    return no('ResolvedRefs', 'BackendNotFound', `Service ${namespace}/${name} does not exist or has no port ${port}`);
  return undefined;
}
