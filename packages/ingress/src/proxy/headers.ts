/** Decides which request and response headers the proxy forwards. */
import { hopByHopHeaders, listMembers, type FieldList } from '@naru/component';
import { encodePath } from '../plan/model/normal-url.ts';
import { schemeOf, type RouteFilters } from '../plan/model/route.ts';
import { standardPorts } from '../plan/published-addresses.ts';
import { modifyRequestHeaders, modifyResponseHeaders, rewriteUrl } from '../plan/request/filters.ts';
import type { BackendRequest } from './backend.ts';
import { checkField, SERVER_NAME, type ClientResponse } from './proxy-error.ts';
import { bodyBytesOf, clientAddress, forwardedOf, hostOf, listenerOf, type ClientRequest } from './request-target.ts';

/** Fields by lowercase name. */
export type FieldRecord = Record<string, string | string[]>;

/** Fields that frame a message or manage its connection. Only the proxy sets them. */
const transportFields: ReadonlySet<string> = new Set([...hopByHopHeaders, 'content-length']);

/** Besides `X-Forwarded-*`, the headers from which frameworks take the client's address, scheme or original URL. */
const forwardingHeaders =
  `forwarded forwarded-for x-forwarded x-original-forwarded-for x-real-ip x-client-ip x-cluster-client-ip
  client-ip true-client-ip x-scheme x-url-scheme front-end-https x-original-host x-original-uri x-original-url x-rewrite-url`.split(
    /\s+/u,
  );
/** CGI programs would take `proxy` for the variable HTTP_PROXY. */
export const droppedHeaders: ReadonlySet<string> = new Set([
  ...transportFields,
  ...forwardingHeaders,
  'host',
  'expect',
  'proxy',
]);

/** Whether a client's header is dropped. CGI and WSGI do not distinguish underscores from hyphens. */
function isDropped(lowercaseName: string): boolean {
  const name = lowercaseName.includes('_') ? lowercaseName.replaceAll('_', '-') : lowercaseName;
  return droppedHeaders.has(name) || name.startsWith('x-forwarded-');
}

/** The fields that node:http2 refuses to send more than once. */
const singleValued: ReadonlySet<string> = new Set(
  `access-control-allow-credentials access-control-max-age access-control-request-method age authorization content-encoding
   content-language content-location content-md5 content-range content-type date dnt etag expires from host if-match
   if-modified-since if-none-match if-range if-unmodified-since last-modified location max-forwards range referer retry-after tk
   upgrade-insecure-requests user-agent x-content-type-options`.split(/\s+/u),
);

export interface ForwardingOptions {
  readonly filters: RouteFilters | undefined;
  /** The value of X-Forwarded-Port; defaults to the listener's port. */
  readonly publicPort: number | undefined;
  readonly upgrade: string | undefined;
}

/** The request to send to the backend. @throws ProxyError if the route's filters make it invalid. */
export function forwardedRequest(request: ClientRequest, options: ForwardingOptions): BackendRequest {
  const { filters, publicPort, upgrade } = options;
  const { method = 'GET' } = request;
  let { url = '/' } = request;
  let host = hostOf(request);
  let headers = endToEndHeaders(request);
  const client = clientAddress(request);
  headers.push('x-forwarded-for', client, 'x-real-ip', client, 'x-forwarded-host', host);
  const { isEncrypted, port } = listenerOf(request);
  const forwardedScheme = forwardedOf(request)?.scheme;
  const scheme = schemeOf({ isEncrypted, forwardedScheme });
  headers.push('x-forwarded-proto', scheme, 'x-forwarded-scheme', scheme, 'x-scheme', scheme);
  // CDNs pass on their client's X-Forwarded-Port and X-Forwarded-Host, so those are never trusted.
  const portInFront = forwardedScheme && (/:(\d{1,5})$/u.exec(host)?.[1] ?? standardPorts[forwardedScheme]);
  headers.push('x-forwarded-port', String(portInFront ?? publicPort ?? port ?? ''));
  if (filters !== undefined) {
    url = checkedUrl(rewriteUrl(url, filters.urlRewrite?.path, filters.prefix));
    if (filters.requestHeaders.length > 0 || filters.urlRewrite?.hostname !== undefined) {
      const modified = modifyRequestHeaders(['host', host, ...headers], filters);
      headers = [];
      for (let i = 0; i < modified.length; i += 2) {
        const [name = '', value = ''] = [modified[i], modified[i + 1]];
        checkField(name, value);
        if (name === 'host') host = value;
        else if (!transportFields.has(name)) headers.push(name, value);
      }
    }
  }
  // Keep `te: trailers`, which gRPC requires, although TE is a hop-by-hop header.
  if (listMembers(String(request.headers.te ?? '')).includes('trailers')) headers.push('te', 'trailers');
  return { method, url, host, headers, bodyBytes: bodyBytesOf(request), upgrade };
}

function endToEndHeaders({ rawHeaders, headers }: ClientRequest): string[] {
  const named = connectionOptions(headers.connection);
  const kept: string[] = [];
  let hasCookie = false;
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const name = rawHeaders[i] ?? '';
    const lower = name.toLowerCase();
    if (isDropped(lower) || named?.has(lower) === true) continue;
    if (lower !== 'cookie') kept.push(name, rawHeaders[i + 1] ?? '');
    // HTTP/2 clients send a field per cookie, which must be joined (RFC 9113, 8.2.3). They are joined in `headers`.
    else if (!hasCookie) kept.push(name, headers.cookie ?? '');
    hasCookie ||= lower === 'cookie';
  }
  return kept;
}

/** The further hop-by-hop fields that a Connection header names; undefined for the usual values. */
function connectionOptions(value: string | undefined): ReadonlySet<string> | undefined {
  return value === undefined || value === 'keep-alive' || value === 'close' ? undefined : new Set(listMembers(value));
}

function checkedUrl(url: string): string {
  const encoded = url.replaceAll(/[^!"$-~]+/gu, encodePath);
  return encoded.startsWith('/') ? encoded : `/${encoded}`;
}

/** Groups fields by lowercase name. */
export function toRecord(fields: FieldList): FieldRecord {
  const record = Object.create(null) as FieldRecord;
  for (let i = 0; i < fields.length; i += 2) append(record, (fields[i] ?? '').toLowerCase(), fields[i + 1] ?? '');
  return record;
}

function append(record: FieldRecord, name: string, value: string): void {
  const old = record[name];
  if (old === undefined) record[name] = value;
  else if (typeof old === 'string') record[name] = [old, value];
  else old.push(value);
}

/** Combines the repeated fields that node:http2 sends only once (RFC 9110, 5.3). Modifies and returns `record`. */
export function toHttp2Fields(record: FieldRecord): FieldRecord {
  for (const name in record) {
    const value = record[name];
    if (Array.isArray(value) && singleValued.has(name)) record[name] = [...new Set(value)].join(', ');
  }
  return record;
}

/** A backend's headers or trailers, whose names are lowercase, without the hop-by-hop fields. */
export function endToEndFields(fields: FieldList): FieldRecord {
  const record = Object.create(null) as FieldRecord;
  let connection: string | undefined;
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] ?? '';
    const value = fields[i + 1] ?? '';
    if (name === 'connection') connection = connection === undefined ? value : `${connection},${value}`;
    else if (!transportFields.has(name)) append(record, name, value);
  }
  for (const name of connectionOptions(connection) ?? []) delete record[name];
  return record;
}

/**
 * The response headers to send to the client. Headers that are already set on `response` replace the backend's, except that
 * Set-Cookie and Vary are combined. @throws ProxyError if the route's filters make them invalid.
 */
export function forwardedResponseHeaders(
  fields: FieldList,
  response: ClientResponse,
  filters: RouteFilters | undefined,
): FieldRecord {
  let headers = endToEndFields(fields);
  headers['server'] ??= SERVER_NAME;
  if (filters !== undefined && filters.responseHeaders.length > 0) {
    headers = modifyResponseHeaders(headers, filters);
    for (const [name, values] of Object.entries(headers)) {
      for (const value of [values].flat()) checkField(name, value);
      if (transportFields.has(name)) delete headers[name];
    }
  }
  for (const name of response.getHeaderNames()) {
    const own = [response.getHeader(name) ?? []].flat().map(String);
    headers[name] = name === 'set-cookie' || name === 'vary' ? [headers[name] ?? [], own].flat() : own;
  }
  return headers;
}
