/** Everything that is decided between matching a route and forwarding a request, for Ingresses and Gateway routes alike. */
import type { Authentication } from '../basic-auth/basic-authenticator.ts';
import { accessOf, type BasicAuth } from '../plan/model/protection.ts';
import type { Backend, BackendProtocol, Cors, RequestAttributes, Route } from '../plan/model/route.ts';
import { bySession, byAffinity, selectsCanary, sessionCookie, sessionOf } from '../plan/request/balancing.ts';
import type { Endpoints } from '../plan/request/endpoints.ts';
import { allowedOrigin, locationOf, rewriteUrl } from '../plan/request/filters.ts';
import { ProxyError, sendReply, type ClientResponse } from './proxy-error.ts';
import { isGrpc } from './request-target.ts';

/** ACME servers fetch HTTP-01 challenges over plain HTTP, before the host has a certificate. */
const ACME_PREFIX = '/.well-known/acme-challenge/';

/** Looks up routes and endpoints in the current cluster state. */
export interface Routing {
  /** Until this is true, every request gets 503. */
  readonly hasSynced: boolean;
  match(request: RequestAttributes): Route | undefined;
  /** A promise if a name has to be resolved. */
  endpoints(backend: Backend): Endpoints | undefined | Promise<Endpoints>;
  /** Checks an Authorization header. Without this method, routes with basic auth get 503. */
  authenticate?(rule: BasicAuth, authorization: string): Promise<Authentication>;
}

interface Incoming {
  readonly request: RequestAttributes;
  readonly response: ClientResponse;
  /** The client's IP address. */
  readonly client: string;
}

/** Where a request is forwarded. */
export interface Target {
  /** The matched route, or its canary. */
  readonly route: Route;
  readonly protocol: BackendProtocol;
  /** The endpoints, in the order to try. */
  readonly addresses: readonly string[];
}

export class RequestFilters {
  readonly #routing: Routing;
  readonly #random: () => number;
  /** The round-robin position of each route. */
  readonly #turns = new WeakMap<Route, number>();

  constructor(routing: Routing, random: () => number) {
    this.#routing = routing;
    this.#random = random;
  }

  /**
   * Applies, in this order: source ranges, redirects, CORS, basic auth, the canary and session affinity. It may set response
   * headers. Returns undefined if it has answered the request, and a promise only if it may have to wait.
   * @throws ProxyError if the request is refused or there is no endpoint
   */
  apply(route: Route, incoming: Incoming): Target | undefined | Promise<Target> {
    if (route.refusal !== undefined) throw new ProxyError(route.refusal.status, route.refusal.message);
    const passwords = requiredPasswords(route, incoming.client);
    if (redirect(route, incoming) || answerCors(route.filters?.cors, incoming)) return undefined;
    checkRewrite(route, incoming.request);
    return passwords.length === 0 && route.canary === undefined
      ? this.#targetOf(route, incoming)
      : this.#authenticateAndPick(route, passwords, incoming);
  }

  async #authenticateAndPick(main: Route, passwords: readonly BasicAuth[], incoming: Incoming): Promise<Target> {
    for (const rule of passwords) await this.#authenticate(rule, incoming);
    const route = await this.#pick(main, incoming.request);
    if (route !== main)
      for (const rule of requiredPasswords(route, incoming.client)) await this.#authenticate(rule, incoming);
    return await this.#targetOf(route, incoming);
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

  async #authenticate(rule: BasicAuth, { request, response }: Incoming): Promise<void> {
    const result = await this.#routing.authenticate?.(rule, String(request.headers['authorization'] ?? ''));
    if (result === 'accepted') return;
    if (result === 'busy') {
      response.setHeader('retry-after', '1');
      throw new ProxyError(503, 'too many password checks are waiting; try again');
    }
    if (result !== 'rejected') throw newUnavailable();
    const realm = Buffer.from(rule.realm.replaceAll(/["\\]/gu, '\\$&')).toString('latin1');
    response.setHeader('www-authenticate', `Basic realm="${realm}"`);
    throw new ProxyError(401, 'authentication required');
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
        response.setHeader('set-cookie', sessionCookie(affinity, { backend, key, isEncrypted: request.isEncrypted }));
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

const newUnavailable = (): ProxyError =>
  new ProxyError(503, 'the Ingress cannot be served as configured; see its events');

/** Checks the client's address, and returns the basic auth rules that remain to be satisfied. @throws ProxyError */
function requiredPasswords({ protections = [] }: Route, client: string): readonly BasicAuth[] {
  return protections.flatMap((each) => {
    const access = accessOf(each, client);
    if (access === 'unavailable') throw newUnavailable();
    if (access === 'forbidden') throw new ProxyError(403, 'the client address is not allowed');
    return access === 'allowed' ? [] : [access];
  });
}

/** Sends a redirect if the route asks for one. Returns whether it did. */
function redirect({ filters }: Route, { request, response }: Incoming): boolean {
  if (filters === undefined) return false;
  const needsHttps = filters.requiresHttps === true && !request.isEncrypted && !request.path.startsWith(ACME_PREFIX);
  const wanted = needsHttps ? { scheme: 'https', statusCode: 308 } : filters.redirect;
  if (wanted === undefined) return false;
  const location = locationOf(wanted, { ...request, url: request.path + request.query }, filters.prefix);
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
