/** The access rules of a route. */
import { cidrContains, parseIp, type Cidr, type IpAddress } from '@naru/api';

export interface BasicAuth {
  readonly namespace: string;
  readonly secret: string;
  /** `auth-file`: an htpasswd file in the key `auth`. `auth-map`: one key per user. */
  readonly format: 'auth-file' | 'auth-map';
  readonly realm: string;
}

export interface AuthServer {
  readonly name: string;
  readonly port: number;
  readonly isEncrypted: boolean;
}

/** A server that decides about each request. The URLs are templates; see `expandUrl`. */
export interface ExternalAuth {
  /** Undefined if the URL names a host of the Ingress, whose rules then lead to the server. */
  readonly server: AuthServer | undefined;
  /** The URL's host and port. */
  readonly authority: string;
  /** Set if a URL without a `server` names a port, which must then be one of the ingress's. */
  readonly ingressPort?: number | undefined;
  /** The URL's path and query. */
  readonly target: string;
  readonly method: string;
  /** Where a client is redirected after a 401. */
  readonly signIn: string | undefined;
  /** The headers of the server's response that the backend receives, in lowercase. */
  readonly responseHeaders: readonly string[];
}

/** The limits for each client address. */
export interface RequestLimits {
  /** Requests are counted together if their limits have the same zone. */
  readonly zone: string;
  /** A client may be `burst` requests ahead of a rate. */
  readonly rates: readonly { readonly perMs: number; readonly burst: number }[];
  readonly inFlightMax: number;
  readonly exempt: readonly Cidr[];
}

/** The access rules that one Ingress applies to a request. */
export interface Protection {
  /** Set if the Ingress cannot be served as written. Every request then gets 503. */
  readonly isUnavailable?: boolean | undefined;
  /** If set, only these client addresses are allowed. */
  readonly allow?: readonly Cidr[] | undefined;
  /** Takes precedence over `allow`. */
  readonly deny?: readonly Cidr[] | undefined;
  /** Whether the ranges apply to the connection's address, even if that is a trusted proxy. */
  readonly isForPeer?: boolean | undefined;
  readonly basicAuth?: BasicAuth | undefined;
  readonly externalAuth?: ExternalAuth | undefined;
  /** Whether an allowed address, a valid password or the server's approval is enough. By default, all are required. */
  readonly isSatisfiedByAny?: boolean | undefined;
  readonly limits?: RequestLimits | undefined;
}

const parseClient = (client: string): IpAddress | undefined => parseIp(client.replace(/%.*/u, ''));

export function isInRanges(ranges: readonly Cidr[], client: string): boolean {
  const ip = ranges.length === 0 ? undefined : parseClient(client);
  return ip !== undefined && ranges.some((each) => cidrContains(each, ip));
}

/** Whether a client is let in, kept out, or has to authenticate. */
export function accessOf(protection: Protection, client: string): 'unavailable' | 'allowed' | 'forbidden' | 'login' {
  const { isUnavailable, allow, deny, isSatisfiedByAny } = protection;
  if (isUnavailable === true) return 'unavailable';
  const isDenied = deny !== undefined && (parseClient(client) === undefined || isInRanges(deny, client));
  const passes = !isDenied && (allow === undefined || isInRanges(allow, client));
  const hasLogin = (protection.basicAuth ?? protection.externalAuth) !== undefined;
  if (hasLogin && isSatisfiedByAny === true) return passes && allow !== undefined ? 'allowed' : 'login';
  if (!passes) return 'forbidden';
  return hasLogin ? 'login' : 'allowed';
}
