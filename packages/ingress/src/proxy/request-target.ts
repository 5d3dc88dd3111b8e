/** Checks a client's request line and framing, and determines its target. */
import type { IncomingMessage } from 'node:http';
import { Http2Request } from '@naru/component/http2';
import { forwardedPath } from '../plan/model/normal-url.ts';
import type { Forwarded } from '../plan/request/forwarded.ts';
import { ProxyError } from './proxy-error.ts';

export type ClientRequest = IncomingMessage | Http2Request;

/** A host with an optional port (RFC 3986, 3.2.2). */
const authority = /^(?:[\w\-.~%!$&'()*+,;=]*|\[[\da-fA-F:.]+\])(?::\d*)?$/u;
/** A path and query of printable ASCII characters, without a fragment. */
const originForm = /^\/[!"$-~]*$/u;
const absoluteForm = /^https?:\/\/([^/?]+)\/?(.*)/isu;

export interface RequestTarget {
  /** The authority, possibly with a port. */
  readonly host: string;
  /** The path in its forwarded form. */
  readonly path: string;
  /** Empty, or the query with its question mark. */
  readonly query: string;
}

export function hostOf({ headers }: ClientRequest): string {
  return headers.host ?? '';
}

interface Arrival {
  readonly port: number | undefined;
  readonly isEncrypted: boolean;
  /**
   * Whether the proxy has found no live endpoint for a native host. It logs such a request itself. Any local program can send one, so its
   * client address satisfies no access rule.
   */
  readonly isBackup?: boolean;
}

const relayed = new WeakMap<ClientRequest, Arrival>();

/** Marks a request that nginx or HAProxy has received on this listener. Its X-Real-IP header has the peer's address. */
export const trustForwarding = (request: ClientRequest, listener: Arrival): void => void relayed.set(request, listener);
export const isRelayed = (request: ClientRequest): boolean => relayed.has(request);

/** The listener to which the client has connected. */
export function listenerOf(request: ClientRequest): Arrival {
  return relayed.get(request) ?? { port: request.socket.localPort, isEncrypted: 'encrypted' in request.socket };
}

const forwarded = new WeakMap<ClientRequest, Forwarded>();

/** Marks a request that comes from a trusted proxy. */
export const setForwarded = (request: ClientRequest, said: Forwarded): void => void forwarded.set(request, said);
export const forwardedOf = (request: ClientRequest): Forwarded | undefined => forwarded.get(request);

export const clientAddress = (request: ClientRequest): string => forwardedOf(request)?.client ?? peerAddress(request);

/** The address that has connected to the listener. */
export function peerAddress(request: ClientRequest): string {
  return unmapped(String((isRelayed(request) ? request.headers['x-real-ip'] : request.socket.remoteAddress) ?? ''));
}

/** A dual-stack socket reports an IPv4 address as an IPv6 one. */
export function unmapped(address: string): string {
  return address.startsWith('::ffff:') && address.includes('.') ? address.slice('::ffff:'.length) : address;
}

/**
 * Returns the request's target, and rewrites its `url` and Host header to match, so that routing and the backend see the same.
 * @throws ProxyError if the proxy and a backend could interpret the request differently.
 */
export function resolveTarget(request: ClientRequest): RequestTarget {
  checkFraming(request);
  if (hasTwoHosts(request)) throw new ProxyError(400, 'too many Host headers');
  const url = originForm.test(request.url ?? '') ? (request.url ?? '') : toOriginForm(request);
  const host = hostOf(request);
  if (!authority.test(host)) throw new ProxyError(400, 'invalid Host header');
  const end = url.indexOf('?');
  const path = forwardedPath(end === -1 ? url : url.slice(0, end));
  const query = end === -1 ? '' : url.slice(end);
  request.url = path + query;
  return { host, path, query };
}

/** The length of the request's body; undefined if it is unknown. */
export function bodyBytesOf(request: ClientRequest): number | undefined {
  const { 'content-length': length, 'transfer-encoding': coding } = request.headers;
  if (length !== undefined) return Number(length);
  return coding === undefined ? 0 : undefined;
}

export function isGrpc({ headers }: ClientRequest): boolean {
  return /^application\/grpc(?:$|[+;])/u.test(headers['content-type'] ?? '');
}

/** The host of an absolute URL overrides the Host header (RFC 9112, 3.2.2). Bytes beyond ASCII are percent-encoded. */
function toOriginForm(request: ClientRequest): string {
  let { url = '' } = request;
  const [, host, rest] = absoluteForm.exec(url) ?? [];
  if (host !== undefined && request.httpVersionMajor === 1) {
    request.headers.host = host;
    url = `/${rest}`;
  }
  url = url.replaceAll(/[\u0080-\u00FF]/gu, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`);
  if (!originForm.test(url)) throw new ProxyError(400, 'invalid request target');
  return url;
}

/** The parsers reject the other kinds of ambiguous framing. */
function checkFraming(request: ClientRequest): void {
  const { headers, httpVersion } = request;
  const isSupported = request instanceof Http2Request || httpVersion === '1.1' || httpVersion === '1.0';
  if (!isSupported) throw new ProxyError(505, 'unsupported HTTP version');
  if (!Number.isSafeInteger(Number(headers['content-length'] ?? 0)))
    throw new ProxyError(400, 'invalid Content-Length');
  const coding = headers['transfer-encoding'];
  if (coding === undefined) return;
  if (httpVersion === '1.0') throw new ProxyError(400, 'Transfer-Encoding requires HTTP/1.1');
  if (coding.toLowerCase() !== 'chunked') throw new ProxyError(501, 'unsupported Transfer-Encoding');
}

function hasTwoHosts({ rawHeaders }: ClientRequest): boolean {
  let count = 0;
  for (let i = 0; i < rawHeaders.length; i += 2)
    if (rawHeaders[i]?.length === 4 && rawHeaders[i]?.toLowerCase() === 'host') count++;
  return count > 1;
}
