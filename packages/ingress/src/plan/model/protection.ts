/** The access rules of a route. */
import { cidrContains, parseIp, type Cidr } from '@naru/api';

export interface BasicAuth {
  readonly namespace: string;
  readonly secret: string;
  /** `auth-file`: an htpasswd file in the key `auth`. `auth-map`: one key per user. */
  readonly format: 'auth-file' | 'auth-map';
  readonly realm: string;
}

/** The access rules that one Ingress applies to a request. */
export interface Protection {
  /** Set if the Ingress cannot be served as written. Every request then gets 503. */
  readonly isUnavailable?: boolean | undefined;
  /** If set, only these client addresses are allowed. */
  readonly allow?: readonly Cidr[] | undefined;
  /** Takes precedence over `allow`. */
  readonly deny?: readonly Cidr[] | undefined;
  readonly basicAuth?: BasicAuth | undefined;
  /** Whether an allowed address or a valid password is enough. By default, both are required. */
  readonly isSatisfiedByAny?: boolean | undefined;
}

/** Whether a client is let in, kept out, or has to authenticate. */
export function accessOf(protection: Protection, client: string): 'unavailable' | 'allowed' | 'forbidden' | BasicAuth {
  const { isUnavailable, allow, deny, basicAuth, isSatisfiedByAny } = protection;
  if (isUnavailable === true) return 'unavailable';
  const ip = parseIp(client.replace(/%.*/u, ''));
  const isIn = (ranges: readonly Cidr[]): boolean => ip !== undefined && ranges.some((each) => cidrContains(each, ip));
  const passes = (deny === undefined || (ip !== undefined && !isIn(deny))) && (allow === undefined || isIn(allow));
  if (basicAuth !== undefined && isSatisfiedByAny === true)
    return passes && allow !== undefined ? 'allowed' : basicAuth;
  return passes ? (basicAuth ?? 'allowed') : 'forbidden';
}
