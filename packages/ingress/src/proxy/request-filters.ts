/** Everything that is decided between matching a route and forwarding a request, for Ingresses and Gateway routes alike. */
import type { Protection } from '../plan/model/protection.ts';
import {
  schemeOf,
  type BackendProtocol,
  type Cors,
  type Redirect,
  type RequestAttributes,
  type Route,
} from '../plan/model/route.ts';
import { expandUrl } from '../plan/model/url-template.ts';
import { bySession, byAffinity, selectsCanary, sessionCookie, sessionOf } from '../plan/request/balancing.ts';
import type { Endpoints } from '../plan/request/endpoints.ts';
import { allowedOrigin, locationOf, rewriteUrl } from '../plan/request/filters.ts';
import {
  AccessControl,
  requiredLogins,
  withoutCopies,
  type AccessControlOptions,
  type Incoming,
} from './access-control.ts';
import { ProxyError, sendReply } from './proxy-error.ts';
import { isGrpc } from './request-target.ts';
import type { Routing } from './routing.ts';
import type { TlsClient } from './tls-client.ts';

/** ACME servers fetch HTTP-01 challenges over plain HTTP, before the host has a certificate. */
const acmeChallenge = /^\/\.well-known\/acme-challenge\/[\w-]+$/u;

/** Where a request is forwarded. */
export interface Target {
  /** The matched route, or its canary. */
  readonly route: Route;
  readonly protocol: BackendProtocol;
  /** The endpoints, in the order to try. */
  readonly addresses: readonly string[];
  readonly tls?: TlsClient | undefined;
}

export class RequestFilters {
  readonly #routing: Routing;
  readonly #random: () => number;
  readonly #access: AccessControl;
  /** The round-robin position of each route. */
  readonly #turns = new WeakMap<Route, number>();

  constructor(options: AccessControlOptions) {
    this.#routing = options.routing;
    this.#random = options.random;
    this.#access = new AccessControl(options);
  }

  /**
   * Applies, in this order: source ranges, redirects, CORS, request limits, authentication, the canary and session affinity.
   * It may set response headers. Returns undefined if it has answered the request, and a promise only if it may have to wait.
   * @throws ProxyError if the request is refused or there is no endpoint
   */
  apply(route: Route, incoming: Incoming): Target | undefined | Promise<Target> {
    if (route.refusal !== undefined) throw new ProxyError(route.refusal.status, route.refusal.message);
    const logins = requiredLogins(route, incoming);
    if (redirect(route, logins, incoming) || answerCors(route.filters?.cors, incoming)) return undefined;
    checkRewrite(route, incoming.request);
    return (route.protections ?? route.canary ?? route.transport?.tls) === undefined
      ? this.#targetOf(route, incoming)
      : this.#authenticateAndPick(route, logins, incoming);
  }

  async #authenticateAndPick(main: Route, logins: readonly Protection[], incoming: Incoming): Promise<Target> {
    this.#access.admit(main, incoming);
    const add = [...(await this.#access.authenticate(logins, incoming))];
    const route = await this.#pick(main, incoming.request);
    if (route !== main) {
      this.#access.admit(route, incoming);
      add.push(...(await this.#access.authenticate(requiredLogins(route, incoming), incoming)));
    }
    const target = { tls: await this.#access.tlsClientOf(route), ...(await this.#targetOf(route, incoming)) };
    // A client's copies are dropped also if its address has spared it the authentication.
    const names = [main, route].flatMap(({ protections = [] }) =>
      protections.flatMap(({ externalAuth }) => externalAuth?.responseHeaders ?? []),
    );
    if (names.length === 0) return target;
    const { filters = { requestHeaders: [], responseHeaders: [], prefix: '' } } = route;
    const requestHeaders = [...filters.requestHeaders, withoutCopies(names, incoming.request), { add }];
    return { ...target, route: { ...route, filters: { ...filters, requestHeaders } } };
  }

  #targetOf(route: Route, incoming: Incoming): Target | Promise<Target> {
    // gRPC clients map 503 to UNAVAILABLE, which the Gateway API prescribes.
    if (route.backend === undefined)
      throw new ProxyError(isGrpc(incoming.response.req) ? 503 : 500, `no valid backend for ${route.ingress}`);
    const endpoints = this.#routing.endpoints(route.backend);
    return endpoints instanceof Promise
      ? endpoints.then((resolved) => this.#withEndpoints(route, resolved, incoming))
      : this.#withEndpoints(route, endpoints, incoming);
  }

  #withEndpoints(route: Route, endpoints: Endpoints | undefined, incoming: Incoming): Target {
    if (endpoints === undefined) throw new ProxyError(503, `Service or port not found: ${serviceNameOf(route)}`);
    if (endpoints.addresses.length === 0) {
      const detail = endpoints.problem === undefined ? '' : `: ${endpoints.problem}`;
      throw new ProxyError(503, `no ready endpoints for Service ${serviceNameOf(route)}${detail}`);
    }
    return { route, protocol: endpoints.protocol, addresses: this.#order(route, endpoints, incoming) };
  }

  /** Chooses between a route and its canary. A canary without endpoints gets no requests. */
  async #pick(main: Route, { headers }: RequestAttributes): Promise<Route> {
    if (main.canary === undefined) return main;
    const { rule, route: canary } = main.canary;
    const hasSession = ({ affinity, backend }: Route): boolean =>
      rule.isSticky && backend !== undefined && sessionOf(headers, affinity, backend) !== undefined;
    if (hasSession(main) || !(hasSession(canary) || selectsCanary(rule, headers, this.#random))) return main;
    const endpoints = canary.backend && (await this.#routing.endpoints(canary.backend));
    return (endpoints?.addresses.length ?? 0) > 0 ? canary : main;
  }

  #order(route: Route, { addresses, isSticky }: Endpoints, { request, response, client }: Incoming): readonly string[] {
    const { affinity, backend } = route;
    if (affinity !== undefined && backend !== undefined) {
      const sent = sessionOf(request.headers, affinity, backend);
      const { key, addresses: ordered } = bySession(addresses, { ...affinity, key: sent }, this.#random);
      if (key !== sent)
        response.appendHeader(
          'set-cookie',
          sessionCookie(affinity, { backend, key, isEncrypted: schemeOf(request) === 'https' }),
        );
      return ordered;
    }
    if (isSticky) return byAffinity(addresses, client);
    const turn = (this.#turns.get(route) ?? Math.floor(this.#random() * addresses.length)) % addresses.length;
    this.#turns.set(route, turn + 1);
    return turn === 0 ? addresses : [...addresses.slice(turn), ...addresses.slice(0, turn)];
  }
}

export function serviceNameOf({ backend }: Route): string {
  return `${backend?.namespace}/${backend?.service}:${backend?.port}`;
}

/** Sends a redirect if the route asks for one. Returns whether it did. */
function redirect(
  { filters, requiresHttps }: Route,
  logins: readonly Protection[],
  { request, response }: Incoming,
): boolean {
  const needsHttps =
    requiresHttps === true && schemeOf(request) === 'http' && (logins.length > 0 || !acmeChallenge.test(request.path));
  const wanted: Redirect | undefined = needsHttps ? { scheme: 'https', statusCode: 308 } : filters?.redirect;
  if (wanted === undefined) return false;
  const location =
    wanted.location === undefined
      ? locationOf(wanted, { ...request, url: request.path + request.query }, filters?.prefix ?? '')
      : expandUrl(wanted.location, request);
  sendReply(response, { status: wanted.statusCode ?? 302, headers: { location } });
  return true;
}

/** Sets the CORS headers for an allowed origin, and answers its OPTIONS requests. Returns whether it answered. */
function answerCors(cors: Cors | undefined, { request, response }: Incoming): boolean {
  if (cors === undefined) return false;
  const origin = allowedOrigin(cors, request.headers['origin']?.toString());
  if (origin !== '*') response.setHeader('vary', 'Origin');
  if (origin === undefined) return false;
  response.setHeader('access-control-allow-origin', origin);
  for (const [name, value] of Object.entries(cors.headers)) response.setHeader(name, value);
  if (request.method !== 'OPTIONS') return false;
  sendReply(response, { status: 204 });
  return true;
}

/** Refuses a path whose capture groups would leave the rewrite target, such as `/app../x` for `/app(.*)` and `/public/$1`. */
function checkRewrite({ filters }: Route, { path }: RequestAttributes): void {
  const modifier = filters?.urlRewrite?.path;
  if (modifier?.replaceRegexMatch === undefined) return;
  const [rewritten = ''] = rewriteUrl(path, modifier, '').split('?');
  if (/(?:\/|%5C)\.\.(?:[/;]|%5C|$)/u.test(rewritten))
    throw new ProxyError(400, 'the rewritten path has a ".." segment');
}
