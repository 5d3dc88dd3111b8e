/** The model that Ingresses and Gateway routes compile to, and the request that it is matched against. */
import { keyOf, type KubeObject } from '@naru/api';
import type { RE2JS } from 're2js';
import type { BackendTls } from './backend-tls.ts';
import type { PathPattern } from './path-pattern.ts';
import type { Protection } from './protection.ts';

export const schemes = ['http', 'https'] as const;
export type Scheme = (typeof schemes)[number];

/** The port of each protocol; a disabled protocol has none. */
export type Ports = Readonly<Partial<Record<Scheme, number>>>;

/** The parts of a request that routing depends on. */
export interface RequestAttributes {
  readonly method: string;
  /** The Host header or `:authority`, possibly with a port. */
  readonly host: string;
  readonly path: string;
  readonly query: string;
  /** Keyed by lowercase header name. */
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  /** Whether the listener has TLS. */
  readonly isEncrypted: boolean;
  /** The client's scheme, according to a trusted proxy. */
  readonly forwardedScheme?: Scheme | undefined;
  /** The ports of the listener pair that received the request; default 80 and 443. */
  readonly ports?: Ports | undefined;
}

/** The scheme that the client has used. */
export const schemeOf = (request: Pick<RequestAttributes, 'isEncrypted' | 'forwardedScheme'>): Scheme =>
  request.forwardedScheme ?? (request.isEncrypted ? 'https' : 'http');

export interface Backend {
  readonly namespace: string;
  readonly service: string;
  /** The Service port's number or name. */
  readonly port: number | string;
}

export interface Route {
  /** The source of the route: an Ingress as NAMESPACE/NAME, or `HTTPRoute NAMESPACE/NAME`. */
  readonly ingress: string;
  /** Undefined if the backend is missing, not permitted, unresolved or not a Service. */
  readonly backend: Backend | undefined;
  readonly filters?: RouteFilters | undefined;
  readonly transport?: Transport | undefined;
  /** Whether its host passes through nginx or HAProxy to the built-in proxy, at the user's request. */
  readonly needsBuiltInProxy?: boolean | undefined;
  /** Whether plain HTTP requests are redirected to HTTPS. */
  readonly requiresHttps?: boolean | undefined;
  /** If set, the request gets this error. */
  readonly refusal?: { readonly status: number; readonly message: string };
  /** A request must satisfy all of these. */
  readonly protections?: readonly Protection[] | undefined;
  readonly affinity?: CookieAffinity | undefined;
  /** Takes some of the requests that have passed this route's protections. */
  readonly canary?: { readonly rule: CanaryRule; readonly route: Route } | undefined;
}

/** The protocol used to connect to a backend. `h2` is HTTP/2 over TLS. */
export type BackendProtocol = 'http' | 'https' | 'h2c' | 'h2';

/** How a route's requests are sent to its backend. An unset field takes the proxy's default; a timeout or limit of 0 disables it. */
export interface Transport {
  /** Overrides the protocol of the Service port's appProtocol. */
  readonly protocol?: BackendProtocol | undefined;
  readonly tls?: BackendTls | undefined;
  readonly throttle?: Throttle | undefined;
  readonly connectTimeoutMs?: number | undefined;
  /** Timeout for the response headers, and between two reads of the response body. */
  readonly readTimeoutMs?: number | undefined;
  /** Timeout between two writes of the request body to the backend. */
  readonly sendTimeoutMs?: number | undefined;
  /** Deadline for the whole request and response, including retries. */
  readonly requestTimeoutMs?: number | undefined;
  /** Deadline for one attempt against one endpoint. */
  readonly backendRequestTimeoutMs?: number | undefined;
  /** A larger request body gets 413. */
  readonly bodyBytesMax?: number | undefined;
}

/** Limits the speed of each response body. */
export interface Throttle {
  readonly bytesPerSecond: number;
  /** This much is sent at full speed. */
  readonly afterBytes: number;
}

/** Which requests go to a canary. The header is considered first, then the cookie, then the weight. */
export interface CanaryRule {
  /** In lowercase. */
  readonly header: string | undefined;
  /** The header value that selects the canary. Without one, the values are `always` and `never`. */
  readonly headerValue: string | RE2JS | undefined;
  readonly cookie: string | undefined;
  /** The share of the remaining requests, from 0 to 1. */
  readonly share: number;
  /** Whether a client with an affinity cookie stays with the backend that issued it. */
  readonly isSticky: boolean;
}

export interface CookieAffinity {
  readonly name: string;
  /** Whether a session keeps its endpoint when endpoints are added. Otherwise the new endpoints get their share of sessions. */
  readonly isPersistent: boolean;
  /** Undefined means the path of the rule. */
  readonly path: string | undefined;
  readonly domain: string | undefined;
  readonly sameSite: string | undefined;
  readonly isSecure: boolean;
  readonly maxAgeSeconds: number | undefined;
}

interface Header {
  readonly name: string;
  readonly value: string;
}

export interface HeaderFilter {
  readonly set?: readonly Header[];
  readonly add?: readonly Header[];
  readonly remove?: readonly string[];
}

export interface PathModifier {
  readonly type: string;
  readonly replaceFullPath?: string;
  readonly replacePrefixMatch?: string;
  /** For the type `ReplaceRegexMatch`, which only annotations produce. */
  readonly replaceRegexMatch?: { readonly pattern: PathPattern; readonly target: string };
}

export interface UrlRewrite {
  readonly hostname?: string;
  readonly path?: PathModifier;
}

export interface Redirect extends UrlRewrite {
  /** A template for the whole URL, which only annotations produce; see `expandUrl`. */
  readonly location?: string;
  readonly scheme?: string;
  readonly port?: number;
  readonly statusCode?: number;
}

export interface RouteFilters {
  readonly requestHeaders: readonly HeaderFilter[];
  readonly responseHeaders: readonly HeaderFilter[];
  readonly urlRewrite?: UrlRewrite | undefined;
  readonly redirect?: Redirect | undefined;
  readonly cors?: Cors | undefined;
  /** The matched path prefix, which ReplacePrefixMatch replaces. */
  readonly prefix: string;
}

export interface Cors {
  /** `*`, or lowercase origins whose first label may be `*`. */
  readonly origins: readonly string[];
  /** The other `Access-Control-*` response headers, by lowercase name. */
  readonly headers: Readonly<Record<string, string>>;
}

export const PROXY_ANNOTATION = 'naru.dev/ingress-proxy';

/** The part of a route that the annotation of an Ingress or HTTPRoute sets. */
export const proxyChoiceOf = ({ metadata }: KubeObject): Pick<Route, 'needsBuiltInProxy'> =>
  metadata.annotations?.[PROXY_ANNOTATION] === 'built-in' ? { needsBuiltInProxy: true } : {};

/** The message for an annotation with an invalid value. */
export const proxyChoiceProblem = ({ metadata }: KubeObject): string | undefined =>
  (metadata.annotations?.[PROXY_ANNOTATION] ?? 'built-in') === 'built-in'
    ? undefined
    : `Ignoring ${PROXY_ANNOTATION}: must be built-in`;

const sortKey = (object: KubeObject): string => `${object.metadata.creationTimestamp ?? ''} ${keyOf(object)}`;

/** Orders objects oldest first, then by namespace and name. When routes conflict, the first in this order wins. */
export function byAge(a: KubeObject, b: KubeObject): number {
  return sortKey(a) < sortKey(b) ? -1 : 1;
}
