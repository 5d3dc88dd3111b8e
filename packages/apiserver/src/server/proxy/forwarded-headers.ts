/** Filters and rewrites the headers of proxied requests and responses, like Go's net/http/httputil. */
import { hopByHopHeaders } from '@naru/component';
import type { HttpRequest } from '@naru/component/http2';
import type { Dispatcher } from 'undici';

/** Credential and identity headers. They are stripped, so that backends get a user's identity only from this server. */
const credential = /^(authorization|impersonate-.*|x-remote-(user|uid|group|extra-.*))$/u;
/** CORS headers. They are stripped from responses, because backends must not set the policy for this server's origin. */
const crossOrigin = /^access-control-allow-(credentials|headers|methods|origin)$/u;

type Headers = Readonly<Record<string, string | readonly string[] | undefined>>;

/** Returns the hop-by-hop headers, including those that the Connection header names. */
function connectionHeaders(headers: Headers): ReadonlySet<string> {
  const named = [headers['connection'] ?? []].flat().flatMap((each) => each.split(','));
  return new Set([...hopByHopHeaders, ...named.map((each) => each.trim().toLowerCase())]);
}

export interface ForwardOptions {
  /** The original request path for X-Forwarded-Uri, if the backend sees a different one. */
  readonly uri?: string;
  /** Matches the lowercase names of front proxy identity headers (`--requestheader-username-headers` and related flags). */
  readonly isIdentityHeader: (header: string) => boolean;
}

/** Builds the headers of a proxied request. */
export function forwardedHeaders(
  raw: HttpRequest,
  { uri, isIdentityHeader }: ForwardOptions,
): Record<string, string | string[]> {
  const own = connectionHeaders(raw.headers);
  const headers: Record<string, string | string[]> = {};
  for (const [name, values] of Object.entries(raw.headersDistinct))
    if (values !== undefined && !own.has(name) && !credential.test(name) && !isIdentityHeader(name))
      headers[name] = values;
  // undici requires Content-Length to be a single value, not an array.
  const { 'content-length': length } = raw.headers;
  if (length !== undefined) headers['content-length'] = length;
  // Host names this server, and this server has already handled Expect.
  delete headers['host'];
  delete headers['expect'];
  if (uri !== undefined) headers['x-forwarded-uri'] = [uri];
  headers['x-forwarded-host'] = [raw.headers.host ?? ''];
  headers['x-forwarded-proto'] = ['encrypted' in raw.socket ? 'https' : 'http'];
  const before = raw.headersDistinct['x-forwarded-for'] ?? [];
  headers['x-forwarded-for'] = [[...before, raw.socket.remoteAddress ?? ''].join(', ')];
  return headers;
}

/** Returns the request as a body stream for the backend, or null if it has no body. */
export function forwardedBody(raw: HttpRequest): HttpRequest | null {
  const { 'content-length': length = '0', 'transfer-encoding': encoding } = raw.headers;
  return length === '0' && encoding === undefined ? null : raw;
}

/** Maps a backend's URLs to their proxy URLs on this server. */
export interface ProxyMapping {
  /** The proxy path that precedes all of the backend's paths. */
  readonly prefix: string;
  /** The backend's origin. */
  readonly origin: string;
  /** The Host header of the client's request. */
  readonly host: string;
}

/** Builds the headers of a proxied response. With a `mapping`, Location is rewritten. */
export function forwardedResponseHeaders(
  headers: Dispatcher.ResponseData['headers'],
  mapping?: ProxyMapping,
): Record<string, string | string[]> {
  const own = connectionHeaders(headers);
  const kept: Record<string, string | string[]> = {};
  for (const [name, value] of Object.entries(headers)) {
    if (value === undefined || own.has(name) || crossOrigin.test(name)) continue;
    const isRedirect = mapping !== undefined && name === 'location' && typeof value === 'string';
    kept[name] = isRedirect ? proxiedUrl(value, mapping) : value;
  }
  return kept;
}

/** Rewrites a backend's redirect or link to go through the proxy. Relative paths and URLs of other hosts are left unchanged. */
export function proxiedUrl(url: string, { prefix, origin, host }: ProxyMapping): string {
  const [, before = '', authority = '', rest = ''] = /^((?:[a-z][a-z\d+.-]*:)?\/\/([^/?#]*))?(.*)/isu.exec(url) ?? [];
  const target = new URL(origin);
  const isTarget =
    authority === target.host || authority === `${target.hostname}:${target.port || defaultPort(target)}`;
  if (authority === '' ? !rest.startsWith('/') : !isTarget && authority !== host) return url;
  const path = rest.startsWith(`${prefix}/`) ? rest : `${prefix}${rest.startsWith('/') ? '' : '/'}${rest}`;
  return isTarget ? path : `${before}${path}`;
}

function defaultPort({ protocol }: URL): string {
  return protocol === 'https:' ? '443' : '80';
}
