/** Decides which listeners of a Gateway are served, and where. */
import { formatIp, isValidPortNum, parseIp, type Cidr, type Service, type Stored } from '@naru/api';
import { messageOf } from '@naru/component';
import type { Protection } from '../model/protection.ts';
import { no, yes, type Finding } from './finding.ts';
import { GATEWAY_GROUP, type Gateway, type GatewayClass, type Listener, type RouteKind } from './objects.ts';
import { findCertificate, type Referents } from './references.ts';
import { admittedRangesOf, SERVICE_TYPE_ANNOTATION, serviceTypeOf } from './restriction.ts';
import type { Attachment } from './route-rules.ts';

/** Where this proxy can serve listeners. */
export interface Exposure {
  /** The listener ports that are served on the ports shared with Ingresses: 80 or 443, and the port that the proxy binds. */
  readonly ports: { readonly HTTP: readonly number[]; readonly HTTPS: readonly number[] };
  /** The addresses of the shared ports, of all proxies. No Gateway can have one of them for itself. */
  readonly sharedAddresses: readonly string[];
  /** Whether a Gateway can get an address of its own. */
  readonly hasOwnAddresses: boolean;
}

export interface ListenerInput extends Referents, Exposure {
  /** The route kinds whose CRDs are installed. */
  readonly routeKinds: readonly RouteKind[];
  /** The Service that a Gateway controls. */
  readonly serviceOf: (gateway: Stored<Gateway>) => Service | undefined;
  /**
   * The addresses of pods and nodes. Set only if the proxy listens on a node's address, where other machines can connect to a
   * Gateway's socket without passing its Service.
   */
  readonly clusterRanges: readonly Cidr[] | undefined;
}

export interface ListenerPlan {
  readonly listener: Listener;
  readonly findings: readonly Finding[];
  readonly supportedKinds: readonly RouteKind[];
  readonly isServed: boolean;
  /** Whether the listener belongs on the shared ports. */
  readonly isShared: boolean;
  /** Whether the listener has a port on the Gateway's own address. It keeps that port while its certificate is missing. */
  readonly isDedicated: boolean;
  /** Applies to all of the listener's routes. */
  readonly protection: Protection | undefined;
  /** The listener's TLS Secret, as NAMESPACE/NAME. */
  readonly secret: string | undefined;
  /** By route kind and key, oldest route first. */
  readonly attachments: Map<string, Attachment>;
}

export interface PlannedGateway {
  /** Its status may be out of date, because a change of status does not cause a new plan. */
  readonly gateway: Stored<Gateway>;
  /** The Accepted=False condition of a Gateway with unsupported settings. */
  readonly problem: Finding | undefined;
  /** The IP addresses in `spec.addresses`. */
  readonly requestedAddresses: readonly string[];
  readonly listeners: readonly ListenerPlan[];
}

/** Never throws: a malformed Gateway gets a problem and no listeners. */
export function planGateway(gateway: Stored<Gateway>, ofClass: GatewayClass, input: ListenerInput): PlannedGateway {
  try {
    const problem = classProblem(ofClass) ?? gatewayProblem(gateway);
    const requestedAddresses = (gateway.spec.addresses ?? [])
      .flatMap(({ value = '' }) => parseIp(value) ?? [])
      .map((ip) => formatIp(ip));
    const hasOwnAddress =
      input.hasOwnAddresses && !requestedAddresses.some((each) => input.sharedAddresses.includes(each));
    const admitted = admittedRangesOf(gateway, input.serviceOf(gateway));
    const isRestricted = admitted !== undefined || (gateway.spec.addresses ?? []).length > 0;
    const context = { ...input, gateway, isValid: problem === undefined, hasOwnAddress, admitted, isRestricted };
    const listeners = gateway.spec.listeners.map((listener) => planListener(listener, context));
    return { gateway, problem, requestedAddresses, listeners };
  } catch (error) {
    const problem = no('Accepted', 'Invalid', `malformed spec: ${messageOf(error)}`);
    return { gateway, problem, requestedAddresses: [], listeners: [] };
  }
}

/** The Accepted=False condition of a class, and of its Gateways. */
export const classProblem = ({ spec }: GatewayClass): Finding | undefined =>
  spec.parametersRef === undefined
    ? undefined
    : no('Accepted', 'InvalidParameters', "the GatewayClass's spec.parametersRef is not supported");

function gatewayProblem(gateway: Gateway): Finding | undefined {
  const { spec } = gateway;
  if (!['ClusterIP', 'LoadBalancer'].includes(serviceTypeOf(gateway)))
    return no('Accepted', 'Invalid', `the annotation ${SERVICE_TYPE_ANNOTATION} must be ClusterIP or LoadBalancer`);
  if (spec.infrastructure?.parametersRef !== undefined)
    return no('Accepted', 'InvalidParameters', 'spec.infrastructure.parametersRef is not supported');
  if (spec.tls?.backend !== undefined) return no('Accepted', 'Invalid', 'spec.tls.backend is not supported');
  for (const { type = 'IPAddress', value = '' } of spec.addresses ?? []) {
    if (type !== 'IPAddress')
      return no('Accepted', 'UnsupportedAddress', `address type ${type} is not supported; use IPAddress`);
    if (value !== '' && parseIp(value) === undefined)
      return no('Accepted', 'UnsupportedAddress', `${value} is not an IP address`);
  }
  return undefined;
}

interface Context extends ListenerInput {
  readonly gateway: Gateway;
  readonly isValid: boolean;
  readonly hasOwnAddress: boolean;
  /** See `admittedRangesOf`. */
  readonly admitted: readonly Cidr[] | undefined;
  /** Whether the Gateway must stay off the shared ports. */
  readonly isRestricted: boolean;
}

const isHttp = (protocol: string): protocol is 'HTTP' | 'HTTPS' => protocol === 'HTTP' || protocol === 'HTTPS';

function planListener(listener: Listener, context: Context): ListenerPlan {
  const { gateway, ports, isValid, hasOwnAddress, admitted, isRestricted, clusterRanges } = context;
  const { protocol, port } = listener;
  const isShared = !isRestricted && isHttp(protocol) && ports[protocol].includes(port);
  // A Service on one of the proxy's own ports could keep the proxy from binding it, because kube-proxy may listen on the same host.
  const isReserved = port !== 80 && port !== 443 && [...ports.HTTP, ...ports.HTTPS].includes(port);
  const canDedicate = hasOwnAddress && !isReserved && isValidPortNum(port).length === 0;
  const conflicted = conflictOf(listener, gateway);
  const accepted =
    settingsProblem(listener, gateway) ??
    (isShared || canDedicate ? undefined : portProblem(listener, context)) ??
    (conflicted.status === 'True' ? no('Accepted', conflicted.reason, conflicted.message) : yes('Accepted'));
  const certificate = protocol === 'HTTPS' ? findCertificate(gateway, listener, context) : undefined;
  const { supportedKinds, resolvedKinds } = kindsOf(listener, context);
  const isAccepted = isValid && accepted.status === 'True';
  const isServed = isAccepted && typeof certificate !== 'object';
  const programmed = isServed
    ? yes('Programmed')
    : no('Programmed', 'Invalid', 'the listener or its Gateway is invalid; see the other conditions');
  return {
    listener,
    findings: [accepted, typeof certificate === 'object' ? certificate : resolvedKinds, programmed, conflicted],
    supportedKinds,
    isServed,
    isShared,
    isDedicated: isAccepted && canDedicate,
    protection: admitted && clusterRanges && { allow: [...clusterRanges, ...admitted], isForPeer: true },
    secret: typeof certificate === 'string' ? certificate : undefined,
    attachments: new Map(),
  };
}

function settingsProblem({ protocol, tls, hostname = '' }: Listener, { spec }: Gateway): Finding | undefined {
  const unsupported = (message: string): Finding => no('Accepted', 'UnsupportedProtocol', message);
  if (!isHttp(protocol)) return unsupported(`protocol ${protocol} is not supported; use HTTP or HTTPS`);
  if (typeof hostname !== 'string') return no('Accepted', 'Invalid', 'hostname must be a string');
  if (protocol === 'HTTP') return undefined;
  if ((tls?.mode ?? 'Terminate') !== 'Terminate')
    return unsupported(`TLS mode ${tls?.mode} is not supported; use Terminate`);
  // Reject the listener, because ignoring client certificate validation would admit unauthenticated clients.
  if (tls?.frontendValidation !== undefined || spec.tls !== undefined)
    return unsupported('client certificate validation (tls.frontendValidation, spec.tls) is not supported');
  if (Object.keys(tls?.options ?? {}).length > 0) return unsupported('tls.options is not supported');
  return undefined;
}

function portProblem({ protocol, port }: Listener, { ports, hasOwnAddress, isRestricted }: Context): Finding {
  if (isRestricted) {
    const cause = hasOwnAddress ? `port ${port} is invalid or reserved` : 'it has no address of its own';
    const message = `a Gateway that is internal or has source ranges or spec.addresses is not served on the ingress's ports, and ${cause}`;
    return no('Accepted', 'PortUnavailable', message);
  }
  const shared = ports[protocol === 'HTTP' ? 'HTTP' : 'HTTPS'].join(' or ');
  const message = hasOwnAddress
    ? `port ${port} is invalid, or the ingress controller uses it for another protocol`
    : `this Gateway has no address of its own, so an ${protocol} listener must use port ${shared}`;
  return no('Accepted', 'PortUnavailable', message);
}

/** Listeners on one port must have the same protocol and different hostnames. None of those in conflict is served. */
function conflictOf(listener: Listener, { spec }: Gateway): Finding {
  const { port, protocol, hostname = '' } = listener;
  const others = spec.listeners.filter(
    (each) => each !== listener && each.port === port && isHttp(each.protocol) && isHttp(protocol),
  );
  if (others.some((each) => each.protocol !== protocol))
    return yes('Conflicted', 'ProtocolConflict', `port ${port} has both HTTP and HTTPS listeners`);
  if (others.some((each) => (each.hostname ?? '') === hostname))
    return yes('Conflicted', 'HostnameConflict', `another listener on port ${port} has the same hostname`);
  return no('Conflicted', 'NoConflicts', '');
}

function kindsOf(
  { protocol, allowedRoutes }: Listener,
  { routeKinds }: Context,
): { readonly supportedKinds: readonly RouteKind[]; readonly resolvedKinds: Finding } {
  const possible = isHttp(protocol) ? routeKinds : [];
  const named = (allowedRoutes?.kinds ?? []).map(({ group = GATEWAY_GROUP, kind }) =>
    group === GATEWAY_GROUP ? kind : `${kind}.${group}`,
  );
  const other = named.find((kind) => !possible.some((each) => each === kind));
  return {
    supportedKinds: named.length === 0 ? possible : possible.filter((each) => named.includes(each)),
    resolvedKinds:
      other === undefined
        ? yes('ResolvedRefs')
        : no('ResolvedRefs', 'InvalidRouteKinds', `route kind ${other} is not supported, or its CRD is not installed`),
  };
}
