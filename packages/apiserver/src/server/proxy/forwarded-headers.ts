/** What of the headers of a request, and of its answer, goes through this server to others (net/http/httputil, Go). */
import type { IncomingMessage } from 'node:http';
import { hopByHopHeaders } from '@naru/component';
import type { Dispatcher } from 'undici';

/** By which one is known here, or says for whom one speaks: others hear that from this server, or not at all. */
const credential = /^(authorization|impersonate-.*|x-remote-(user|uid|group|extra-.*))$/u;
/** What only this server may say of itself to browsers. */
const crossOrigin = /^access-control-allow-(credentials|headers|methods|origin)$/u;

type Headers = Readonly<Record<string, string | readonly string[] | undefined>>;

/** Names of headers that end here. */
function connectionHeaders(headers: Headers): ReadonlySet<string> {
  const named = [headers['connection'] ?? []].flat().flatMap((each) => each.split(','));
  return new Set([...hopByHopHeaders, ...named.map((each) => each.trim().toLowerCase())]);
}

export interface ForwardOptions {
  /** Where the request came to, where paths are not the same there. */
  readonly uri?: string;
  /** Other headers by which front proxies say who asks, in lower case (`--requestheader-username-headers` and the like). */
  readonly isIdentityHeader: (header: string) => boolean;
}

/** Headers of a request that is passed on. */
export function forwardedHeaders(
  raw: IncomingMessage,
  { uri, isIdentityHeader }: ForwardOptions,
): Record<string, string | string[]> {
  const own = connectionHeaders(raw.headers);
  const headers: Record<string, string | string[]> = {};
  for (const [name, values] of Object.entries(raw.headersDistinct))
    if (values !== undefined && !own.has(name) && !credential.test(name) && !isIdentityHeader(name))
      headers[name] = values;
  // The client that passes it on takes no list for it.
  const { 'content-length': length } = raw.headers;
  if (length !== undefined) headers['content-length'] = length;
  // Of this server's address, and answered by it.
  delete headers['host'];
  delete headers['expect'];
  if (uri !== undefined) headers['x-forwarded-uri'] = [uri];
  headers['x-forwarded-host'] = [raw.headers.host ?? ''];
  headers['x-forwarded-proto'] = ['encrypted' in raw.socket ? 'https' : 'http'];
  const before = raw.headersDistinct['x-forwarded-for'] ?? [];
  headers['x-forwarded-for'] = [[...before, raw.socket.remoteAddress ?? ''].join(', ')];
  return headers;
}

/** The body of a request that is passed on as it comes; null: it has none. */
export function forwardedBody(raw: IncomingMessage): IncomingMessage | null {
  const { 'content-length': length = '0', 'transfer-encoding': encoding } = raw.headers;
  return length === '0' && encoding === undefined ? null : raw;
}

/** Where paths are not the same there as here. */
export interface ProxyMapping {
  /** What stands here before all paths of the target. */
  readonly prefix: string;
  /** The target. */
  readonly origin: string;
  /** By which name the client knows this server. */
  readonly host: string;
}

/** Headers of an answer that is passed on. */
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

/**
 * What a redirect or a link of the target is to clients: one within the target leads through this server; others, and those
 * that are relative, are left alone.
 */
export function proxiedUrl(url: string, { prefix, origin, host }: ProxyMapping): string {
  const [, before = '', authority = '', rest = ''] = /^((?:[a-z][a-z\d+.-]*:)?\/\/([^/?#]*))?(.*)$/isu.exec(url) ?? [];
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
