/** Decides which request and response headers the proxy forwards. */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import type { Http2ServerRequest } from 'node:http2';
import { hopByHopHeaders } from '@naru/component';
import { modifyResponseHeaders, modifyRequestHeaders, rewriteUrl, type RouteFilters } from '../plan/filters.ts';

export type ClientRequest = IncomingMessage | Http2ServerRequest;

/** Client headers that are dropped: the proxy sets its own or does not trust them, and it has already handled `expect`. */
const replaced: ReadonlySet<string> = new Set([
  'host',
  'expect',
  'forwarded',
  'x-forwarded-for',
  'x-forwarded-host',
  'x-forwarded-port',
  'x-forwarded-proto',
  'x-real-ip',
]);

export function hostOf({ headers }: ClientRequest): string {
  const { ':authority': authority, host } = headers as IncomingHttpHeaders & { readonly ':authority'?: string };
  return authority ?? host ?? '';
}

/** Whether the request has several Host headers, which the proxy and the backend could interpret differently (RFC 9112, 3.2). */
export function hasTwoHosts({ rawHeaders }: ClientRequest): boolean {
  let count = 0;
  for (let i = 0; i < rawHeaders.length; i += 2)
    if (rawHeaders[i]?.length === 4 && rawHeaders[i]?.toLowerCase() === 'host') count++;
  return count > 1;
}

export function clientAddress({ socket }: ClientRequest): string {
  return (socket.remoteAddress ?? '').replace(/^::ffff:(?=\d+\.)/u, '');
}

function namedByConnection(value: string | undefined): ReadonlySet<string> {
  return new Set((value ?? '').split(',').map((each) => each.trim().toLowerCase()));
}

/** The request headers to send to the backend, as a flat list of alternating names and values. */
export function forwardedHeaders(request: ClientRequest, filters?: RouteFilters): string[] {
  const { rawHeaders, headers, socket } = request;
  const own =
    headers.connection === undefined ? hopByHopHeaders : hopByHopHeaders.union(namedByConnection(headers.connection));
  const host = hostOf(request);
  const forwarded = ['host', host];
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const name = rawHeaders[i] ?? '';
    const lower = name.toLowerCase();
    if (lower.startsWith(':') || own.has(lower) || replaced.has(lower)) continue;
    forwarded.push(name, rawHeaders[i + 1] ?? '');
  }
  // Keep `te: trailers`, which gRPC requires, although TE is a hop-by-hop header.
  if (/\btrailers\b/u.test(String(headers.te ?? ''))) forwarded.push('te', 'trailers');
  const isEncrypted = 'encrypted' in socket;
  const client = clientAddress(request);
  forwarded.push('x-forwarded-for', client, 'x-real-ip', client, 'x-forwarded-host', host);
  forwarded.push(
    'x-forwarded-proto',
    isEncrypted ? 'https' : 'http',
    'x-forwarded-port',
    String(socket.localPort ?? ''),
  );
  return filters === undefined ? forwarded : modifyRequestHeaders(forwarded, filters);
}

/** The path and query to send to the backend, after any URL rewrite. */
export function forwardedUrl({ url = '/' }: ClientRequest, filters?: RouteFilters): string {
  return filters === undefined ? url : rewriteUrl(url, filters.urlRewrite?.path, filters.prefix);
}

/** The response headers to send to the client: hop-by-hop headers are removed and the route's filters applied. */
export function forwardedResponseHeaders(
  headers: IncomingHttpHeaders,
  filters?: RouteFilters,
): Record<string, string | string[]> {
  const own =
    headers.connection === undefined ? hopByHopHeaders : hopByHopHeaders.union(namedByConnection(headers.connection));
  const kept: Record<string, string | string[]> = {};
  for (const name in headers) {
    const value = headers[name];
    if (value !== undefined && !own.has(name) && !name.startsWith(':')) kept[name] = value;
  }
  return filters === undefined ? kept : modifyResponseHeaders(kept, filters);
}

/** Whether the request has a body, whose length may not be known. */
export function hasBody({ headers, httpVersionMajor, method }: ClientRequest): boolean {
  const length = headers['content-length'];
  if (length !== undefined) return length !== '0';
  return headers['transfer-encoding'] !== undefined || (httpVersionMajor === 2 && !/^(GET|HEAD)$/u.test(method ?? ''));
}
