/** Applies the access rules of routes: source ranges, request limits, basic auth and external authentication. */
import type { ResponseHead } from '@naru/component';
import { accessOf, type BasicAuth, type ExternalAuth, type Protection } from '../plan/model/protection.ts';
import type { BackendProtocol, HeaderFilter, RequestAttributes, Route } from '../plan/model/route.ts';
import { expandUrl } from '../plan/model/url-template.ts';
import type { Endpoints } from '../plan/request/endpoints.ts';
import { rewriteUrl } from '../plan/request/filters.ts';
import type { RequestLimiter } from '../plan/request/request-limiter.ts';
import type { EndpointPools } from './endpoint-pools.ts';
import { forwardedRequest, toRecord } from './headers.ts';
import { AUTH_TIMEOUT_MS } from './limits.ts';
import { ProxyError, type ClientResponse } from './proxy-error.ts';
import type { Routing } from './routing.ts';
import { sendSubrequest } from './subrequest.ts';
import type { TlsClient } from './tls-client.ts';

export interface Incoming {
  readonly request: RequestAttributes;
  readonly response: ClientResponse;
  /** The client's IP address. */
  readonly client: string;
  /** The connection's address: the client's, or that of a trusted proxy. */
  readonly peer: string;
  /** Calls the listener when the response has closed, or at once if that has happened. */
  readonly onClose: (listener: () => void) => void;
}

export interface AccessControlOptions {
  readonly routing: Routing;
  readonly pools: EndpointPools;
  readonly limiter: RequestLimiter;
  readonly random: () => number;
  /** The value of X-Forwarded-Port; defaults to the listener's port. */
  readonly publicPort?: number | undefined;
}

interface AuthTarget {
  readonly url: string;
  readonly protocol: BackendProtocol;
  readonly endpoints: Endpoints | undefined;
  readonly tls?: TlsClient | undefined;
}

type Headers = NonNullable<HeaderFilter['add']>;

const newUnavailable = (): ProxyError =>
  new ProxyError(503, 'the Ingress cannot be served as configured; see its events');

/** Checks the client's address, and returns the rules for which it must still authenticate. @throws ProxyError */
export function requiredLogins({ protections = [] }: Route, { client, peer }: Incoming): readonly Protection[] {
  return protections.filter((each) => {
    const access = accessOf(each, each.isForPeer === true ? peer : client);
    if (access === 'unavailable') throw newUnavailable();
    if (access === 'forbidden') throw new ProxyError(403, 'the client address is not allowed');
    return access === 'login';
  });
}

/** Removes these headers in every spelling that the client has used. CGI and WSGI do not distinguish underscores from hyphens. */
export function withoutCopies(names: readonly string[], { headers }: RequestAttributes): HeaderFilter {
  const plain = (name: string): string => name.replaceAll('_', '-');
  const owned = new Set(names.map(plain));
  return { remove: [...names, ...Object.keys(headers).filter((each) => owned.has(plain(each)))] };
}

export class AccessControl {
  readonly #options: AccessControlOptions;

  constructor(options: AccessControlOptions) {
    this.#options = options;
  }

  /** Counts the request against the route's limits. @throws ProxyError with ingress-nginx's status if it exceeds one */
  admit({ protections = [] }: Route, { client, onClose }: Incoming): void {
    const { limiter, pools } = this.#options;
    for (const limits of new Set(protections.flatMap((each) => each.limits ?? []))) {
      const release = limiter.admit(limits, client, pools.clock.monotonic());
      if (release === undefined) throw new ProxyError(503, 'too many requests from this address');
      onClose(release);
    }
  }

  /** @throws ProxyError if the route's certificates are missing or invalid */
  async tlsClientOf({ transport }: Route): Promise<TlsClient | undefined> {
    if (transport?.tls === undefined) return undefined;
    const client = await this.#options.routing.tlsClientFor?.(transport.tls);
    if (client === undefined) throw new ProxyError(503, 'the CA certificate for the backend is missing or invalid');
    return client;
  }

  /**
   * Authenticates the client. It may set response headers.
   * @returns the headers that the backend receives from authentication servers
   * @throws ProxyError if the request is refused, or redirected to a sign-in page
   */
  async authenticate(logins: readonly Protection[], incoming: Incoming): Promise<Headers> {
    const headers: Headers[] = [];
    for (const { basicAuth, externalAuth, isSatisfiedByAny = false } of logins) {
      if (basicAuth !== undefined) {
        const isAccepted = await this.#hasPassword(basicAuth, incoming);
        if (isAccepted && isSatisfiedByAny) continue;
        if (!isAccepted && !(isSatisfiedByAny && externalAuth !== undefined)) throw newUnauthenticated();
      }
      if (externalAuth !== undefined) headers.push(await this.#askServer(externalAuth, incoming));
    }
    incoming.response.removeHeader('www-authenticate');
    return headers.flat();
  }

  async #hasPassword(rule: BasicAuth, { request, response }: Incoming): Promise<boolean> {
    const result = await this.#options.routing.authenticate?.(rule, String(request.headers['authorization'] ?? ''));
    if (result === 'accepted') return true;
    if (result === 'busy') {
      response.setHeader('retry-after', '1');
      throw new ProxyError(503, 'too many password checks are waiting; try again');
    }
    if (result !== 'rejected') throw newUnavailable();
    const realm = Buffer.from(rule.realm.replaceAll(/["\\]/gu, '\\$&')).toString('latin1');
    response.setHeader('www-authenticate', `Basic realm="${realm}"`);
    return false;
  }

  /** As with nginx's `auth_request`, 2xx admits the client, 401 and 403 refuse it, and any other status is an error. */
  async #askServer(auth: ExternalAuth, incoming: Incoming): Promise<Headers> {
    const { request, response } = incoming;
    const { status, headers: fields } = await this.#send(auth, incoming);
    const headers = toRecord(fields);
    if (status === 403) throw new ProxyError(403, 'access denied');
    if (status >= 300 && status !== 401) throw new ProxyError(500, `the authentication server answered ${status}`);
    for (const cookie of [headers['set-cookie'] ?? []].flat()) response.appendHeader('set-cookie', cookie);
    if (status !== 401)
      return auth.responseHeaders.flatMap((name) => [headers[name] ?? []].flat().map((value) => ({ name, value })));
    if (auth.signIn !== undefined) {
      response.setHeader('location', expandUrl(auth.signIn, request));
      throw new ProxyError(302, 'authentication required');
    }
    if (headers['www-authenticate'] !== undefined) response.setHeader('www-authenticate', headers['www-authenticate']);
    throw newUnauthenticated();
  }

  async #send(auth: ExternalAuth, incoming: Incoming): Promise<ResponseHead> {
    const { pools, random, publicPort } = this.#options;
    const { request, response } = incoming;
    const host = expandUrl(auth.authority, request);
    const { url, protocol, endpoints, tls } = await this.#locate(auth, incoming);
    const { addresses = [] } = endpoints ?? {};
    if (addresses.length === 0) {
      const cause = new Error(endpoints?.problem ?? `no ready endpoints for ${host}`);
      throw new ProxyError(503, 'the authentication server is unavailable', { cause });
    }
    const set = Object.entries({
      'x-original-url': '$scheme://$http_host$request_uri',
      'x-original-uri': '$request_uri',
      'x-original-method': '$request_method',
      'x-auth-request-redirect': '$request_uri',
    }).map(([name, template]) => ({ name, value: expandUrl(template, request) }));
    const requestHeaders = [
      withoutCopies(
        set.map(({ name }) => name),
        request,
      ),
      { set },
    ];
    const filters = { requestHeaders, responseHeaders: [], prefix: '' };
    const { headers } = forwardedRequest(response.req, { filters, publicPort, upgrade: undefined });
    const first = Math.floor(random() * addresses.length);
    return await sendSubrequest(
      { method: auth.method, url, host, headers, bodyBytes: 0, upgrade: undefined },
      {
        pools,
        protocol,
        tls,
        addresses: [...addresses.slice(first), ...addresses.slice(0, first)],
        timeoutMs: AUTH_TIMEOUT_MS,
      },
    ).catch((cause: unknown) => {
      throw new ProxyError(500, 'the authentication server did not answer', { cause });
    });
  }

  async #locate({ server, ingressPort, authority, target }: ExternalAuth, incoming: Incoming): Promise<AuthTarget> {
    const { request } = incoming;
    const { routing } = this.#options;
    const url = expandUrl(target, request);
    if (server !== undefined)
      return { url, protocol: server.isEncrypted ? 'https' : 'http', endpoints: await routing.authEndpoints?.(server) };
    if (ingressPort !== undefined && ![80, 443, ...Object.values(request.ports ?? {})].includes(ingressPort))
      throw new ProxyError(503, 'auth-url has a host of the Ingress, but not a port of the ingress');
    const [path = ''] = url.split('?');
    const route = routing.match({
      ...request,
      host: expandUrl(authority, request),
      path,
      query: url.slice(path.length),
    });
    if (route?.backend === undefined || requiredLogins(route, incoming).length > 0)
      throw new ProxyError(503, 'the path of auth-url needs a rule of its own, without authentication');
    const { backend, filters, transport } = route;
    const endpoints = await routing.endpoints(backend);
    const protocol = transport?.protocol ?? endpoints?.protocol ?? 'http';
    const tls = await this.tlsClientOf(route);
    return { url: rewriteUrl(url, filters?.urlRewrite?.path, filters?.prefix ?? ''), protocol, endpoints, tls };
  }
}

const newUnauthenticated = (): ProxyError => new ProxyError(401, 'authentication required');
